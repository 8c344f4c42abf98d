//go:build full && linux

package deploytest

import (
	"fmt"
	"io"
	"net/http"
	"os/exec"
	"strings"
	"testing"
	"time"
)

const (
	manifest     = "docs/deploy/kubernetes-secure.yaml"
	secretsStep  = "fanfold secret create secret"
	startStep    = "docs/deploy/rollout.sh"
	deletionStep = "--ignore-not-found"
	restoreStep  = "kubectl wait"
	job          = "01MAR6Y3A2DDQHXEYMZ40F4JCB"
)

// newKubernetesSite starts a control plane, whose namespace has the strictest pod security, and a bucket.
func newKubernetesSite(t *testing.T) *site {
	s := newSite(t)
	s.startBucket()
	s.write("tokens", "test,test,test,system:masters\n")
	s.write(".kube/config", `{current-context: test, contexts: [{name: test, context: {cluster: test, user: test}}],
  clusters: [{name: test, cluster: {server: "https://127.0.0.1:6443", certificate-authority: ../apiserver.crt}}],
  users: [{name: test, user: {token: test}}]}`)
	s.sh("openssl genrsa -out accounts.key 2048")
	s.serve("etcd", "etcd --data-dir etcd")
	s.serve("apiserver", `kube-apiserver --etcd-servers http://127.0.0.1:2379 --cert-dir . --token-auth-file tokens \
		--bind-address 127.0.0.1 --advertise-address 127.0.0.1 --endpoint-reconciler-type none \
		--service-cluster-ip-range 10.96.0.0/24 --service-account-issuer test \
		--service-account-key-file accounts.key --service-account-signing-key-file accounts.key`)
	s.await("kubectl label namespace default pod-security.kubernetes.io/enforce=restricted")
	s.serve("controllers", `kube-controller-manager --kubeconfig .kube/config --secure-port 0 --leader-elect=false \
		--controllers statefulset,deployment,replicaset,job,disruption,serviceaccount,garbagecollector,pvc-protection`)
	s.await("kubectl get serviceaccount default")

	k := &kubelet{site: s, api: callAPI, services: map[string]bool{}, pods: map[string]*pod{}}
	s.repeat(500*time.Millisecond, k.sync)
	s.provide("kubectl-exec", k.exec)
	kubectl, err := exec.LookPath("kubectl")
	s.check(err)
	s.write("bin/kubectl", "#!/bin/sh\n"+`[ "$1" = exec ] || exec `+kubectl+` "$@"; shift; exec kubectl-exec "$@"`)
	for i := range 3 {
		s.watchAccess(fmt.Sprintf("fanfold-secure-%d.fanfold-secure", i))
	}
	return s
}

func callAPI(method, path, body string) ([]byte, error) {
	r, err := http.NewRequest(method, "https://127.0.0.1:6443/api/v1/namespaces/default/"+path, strings.NewReader(body))
	if err != nil {
		return nil, err
	}
	r.Header.Set("Authorization", "Bearer test")
	r.Header.Set("Content-Type", "application/merge-patch+json")
	res, err := unverified.Do(r)
	if err != nil {
		return nil, err
	}
	defer res.Body.Close()
	if res.StatusCode != http.StatusOK {
		return nil, fmt.Errorf("%s %s: %s", method, path, res.Status)
	}
	return io.ReadAll(res.Body)
}

// startBucket runs SeaweedFS, and gives the operator its credentials and backup.env.
func (s *site) startBucket() {
	s.write("s3/users.json", `{"identities": [{"name": "backup", "actions": ["Admin", "Read", "Write", "List"],
		"credentials": [{"accessKey": "backup", "secretKey": "password"}]}]}`)
	s.serve("s3", `weed server -dir=s3 -ip=10.0.0.254 -master.telemetry=false -master.volumeSizeLimitMB=64 \
		-volume.max=32 -s3 -s3.config=s3/users.json -filer.localSocket=s3/filer -s3.localSocket=s3/socket`)
	const variables = "AWS_ENDPOINT_URL=http://10.0.0.254:8333 AWS_ACCESS_KEY_ID=backup AWS_SECRET_ACCESS_KEY=password"
	s.prelude += "export " + variables + "\n"
	s.write("backup.env", "DESTINATION=s3://bucket/PREFIX/\n"+strings.ReplaceAll(variables, " ", "\n"))
	s.await(`echo s3.bucket.create -name bucket | timeout 20 weed shell -master 10.0.0.254:9333 | grep -i 'created'`)
}

// startApplication follows steps 3 and 4, and starts a worker with the guide's part of a pod.
func (s *site) startApplication() {
	// Both steps run in one shell, as the operator's do.
	s.prelude += s.find(s.block("deploy/README.md", "token create"), `(ff\(\).*\n)`)
	s.sh(s.block("deploy/README.md", "token create") + s.block("deploy/README.md", "fanfold-secure-app"))
	spec := s.block("deploy/README.md", "envFrom")
	s.write("app.yaml", "apiVersion: v1\nkind: Pod\nmetadata: {name: app}\nspec:\n"+indent(spec+
		"securityContext: {runAsNonRoot: true, runAsUser: 10001, seccompProfile: {type: RuntimeDefault}}"))
	s.edit("app.yaml", "- name: app\n", `- name: app
      image: app
      args: [worker, exec, --task, echo, --, /usr/bin/cat]
      securityContext: {allowPrivilegeEscalation: false, capabilities: {drop: [ALL]}}
`)
	s.sh("kubectl apply -f app.yaml; kubectl wait --for=condition=ready --timeout=3m pod/app")
	s.runJob()
}

func indent(text string) string { return "  " + strings.ReplaceAll(text, "\n", "\n  ") }

func (s *site) runJob() {
	s.t.Helper()
	s.await("kubectl exec app -- /fanfold submit --task echo -i 4711 --wait | grep 4711")
}

func TestKubernetes_StartsScalesAndRestores(t *testing.T) {
	s := newKubernetesSite(t)
	s.follow(secretsStep)
	s.follow(startStep)
	s.startApplication()
	s.awaitBackup()
	s.sh("ff cluster status | grep restorable")
	s.await(`[ "$(kubectl get pdb fanfold-secure -o jsonpath={.status.disruptionsAllowed})" = 1 ]`)
	s.sh(`kubectl exec app -- /usr/bin/env >app.env; kubectl exec app -- /bin/sh -c 'cat /certs/*' >>app.env
		! grep -F -e AWS_SECRET -e "$(grep -v '^#' secret | grep .)" app.env`)
	s.sh("kubectl exec fanfold-secure-0 -- /usr/bin/env >node.env; ! grep AWS_SECRET node.env")

	t.Log("scaling")
	three := s.read(manifest)
	grow := func() {
		const line = "            - --hosts=fanfold-secure-%d.fanfold-secure\n"
		s.edit(manifest, "replicas: 3", "replicas: 5", fmt.Sprintf(line, 2), fmt.Sprintf(line+line+line, 2, 3, 4))
	}
	s.watchAccess("fanfold-secure-4.fanfold-secure")
	grow()
	s.follow(startStep)
	s.awaitFollowers(4)
	s.follow("cluster remove")
	s.write(manifest, three)
	s.follow(startStep)
	s.follow("kubectl delete pvc data-")
	s.awaitFollowers(2)
	grow()
	s.sh("kubectl apply -f " + manifest)
	s.await("for i in 3 4; do curl -sSk https://$(grep secure-$i hosts | cut -d' ' -f1):7400/livez; done")
	s.follow("cluster add")
	s.follow(startStep)
	s.awaitFollowers(4)
	s.runJob()

	t.Log("restoring")
	s.write(manifest, three)
	s.sh("ff submit --task later --id " + job)
	s.awaitBackup()
	s.follow("backup verify s3:")
	s.follow(deletionStep)
	s.restoreFromAWrongPrefix()
	s.follow(restoreStep)
	s.follow(startStep)
	s.awaitFollowers(2)
	s.sh("ff job show " + job + "; ! grep 'keeps its stored ID' fanfold-secure-0.log")
	s.runJob() // with the same ca.crt and tokens
	s.awaitBackup()
	s.sh("fanfold backup verify s3://bucket/NEW-PREFIX/ --secret-file secret")
}

// restoreFromAWrongPrefix checks that a failed Job starts no empty cluster, and repairs it as the guide says.
func (s *site) restoreFromAWrongPrefix() {
	const set = `kubectl patch secret fanfold-secure-backup -p '{"stringData": {"DESTINATION": "s3://bucket/%s/"}}'`
	s.sh(fmt.Sprintf(set, "wrong"))
	step := s.block("deploy/README.md", restoreStep)
	if _, err := s.try(strings.Replace(step, "--timeout=24h", "--timeout=0", 1)); err == nil {
		s.t.Fatal("the restore has succeeded without a backup")
	}
	s.sh("kubectl wait --for=condition=failed --timeout=3m job/fanfold-secure-restore")
	s.sh("! kubectl get statefulset fanfold-secure")
	s.sh(fmt.Sprintf(set, "PREFIX") + "; kubectl delete job fanfold-secure-restore")
}

// A rolling update would delete the last pod while the first is down, and a broken one must not spread.
func TestKubernetes_ARolloutKeepsTheQuorum(t *testing.T) {
	s := newKubernetesSite(t)
	s.follow(secretsStep)
	s.follow(startStep)
	const pods = "kubectl get pod fanfold-secure-1 fanfold-secure-2 -o custom-columns=:.metadata.uid"
	before := s.sh(pods)
	working := s.read(manifest)
	s.edit(manifest, "- --data=/data/node", "- --no-such-flag")
	s.sh("kubectl apply -f " + manifest)
	for range 2 { // the second run starts with a pod that is down
		if _, err := s.try("TIMEOUT=10 " + startStep); err == nil {
			t.Fatal("the rollout of a broken revision has succeeded")
		}
		if after := s.sh(pods); after != before {
			t.Fatalf("the other pods are\n%s\nwant\n%s", after, before)
		}
	}

	s.write(manifest, working)
	s.edit(manifest, "- --data=/data/node", "- --data=/data/node\n            - --log=info")
	s.follow(startStep)
	s.sh(`[ "$(kubectl get pod -l app=fanfold-secure -o yaml | grep -c -e '- --log=info')" = 3 ]`)
	s.prelude += s.find(s.block("deploy/README.md", "token create"), `(ff\(\).*\n)`)
	s.awaitFollowers(2)
}
