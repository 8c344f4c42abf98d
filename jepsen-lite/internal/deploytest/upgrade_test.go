//go:build full && linux

package deploytest

import (
	"flag"
	"fmt"
	"syscall"
	"testing"
)

var previous = flag.String("previous", "", "absolute path of the binary of release 0.9; its tests skip without it")

// upgradeSite is a cluster of three nodes that starts with release 0.9.
type upgradeSite struct {
	*site
	nodes [3]*process
}

var upgradeHosts = []string{"a", "b", "c"}

// server returns the command of a node. In flags, $ID is its ID.
func server(i int, binary, flags string) string {
	const peers = "n1=10.0.0.1:7401/10.0.0.1:7400,n2=10.0.0.2:7401/10.0.0.2:7400,n3=10.0.0.3:7401/10.0.0.3:7400"
	return fmt.Sprintf("ID=n%d; exec %s server --id $ID --data /data --api 10.0.0.%[1]d:7400 "+
		"--raft 10.0.0.%[1]d:7401 --peers %[3]s --wait-for-peers %s", i+1, binary, peers, flags)
}

func (s *upgradeSite) restart(i int, command string) {
	if s.nodes[i] != nil {
		s.nodes[i].stop(syscall.SIGTERM)
	}
	s.nodes[i] = s.run(upgradeHosts[i], command, mount{source: *previous, target: "/previous", readOnly: true})
}

// awaitReady waits until every node has caught up, and more jobs have been acknowledged.
func (s *upgradeSite) awaitReady(scheme string) {
	s.t.Helper()
	s.await("for i in 1 2 3; do curl -fsSk " + scheme + "://10.0.0.$i:7400/readyz; done")
	s.awaitProgress()
}

func (s *upgradeSite) awaitProgress() {
	s.t.Helper()
	s.sh("wc -l <effects >count")
	s.await(`[ "$(wc -l <effects)" -gt "$(($(cat count) + 3))" ]`)
}

// load submits numbers, and runs tasks that note theirs when they start. It returns a function that
// stops both while tasks are running.
func (s *upgradeSite) load(client string) (stop func()) {
	s.write("submit.sh", `while [ ! -e enough ]; do
		n=$(date +%s%N); `+client+` submit --task note -i $n >>ids && echo $n >>acknowledged; sleep 0.1; done`)
	s.sh("rm -f enough; touch effects")
	submitter := s.serve("submitter", "bash submit.sh")
	worker := s.serve("worker", client+` worker exec --task note --slots 16 -- sh -c 'echo $(cat) >>effects; sleep 1'`)
	return func() {
		worker.stop(syscall.SIGTERM)
		s.write("enough", "")
		<-submitter.exited
	}
}

func TestAccess_AClusterUpgradesAndAdoptsASecret(t *testing.T) {
	if *previous == "" {
		t.Skip("needs -previous")
	}
	const withTLS = "--tls /etc/fanfold/tls/$ID"
	for name, c := range map[string]struct{ before, after, scheme, client string }{
		"open":   {after: "--insecure", scheme: "http"},
		"tokens": {after: "--insecure", scheme: "http"},
		"tls":    {before: withTLS, after: withTLS, scheme: "https", client: " --tls etc/tls/app"},
	} {
		t.Run(name, func(t *testing.T) {
			s := &upgradeSite{site: newAccessSite(t)}
			target := fmt.Sprintf(" --address %[1]s://10.0.0.1:7400,%[1]s://10.0.0.2:7400,%[1]s://10.0.0.3:7400%s",
				c.scheme, c.client)
			for i := range s.nodes {
				s.restart(i, server(i, "/previous", c.before))
			}
			s.await(*previous + target + " job list")
			if name == "tokens" {
				s.sh(*previous + target + " token create root --role admin >app.token")
				target += " --token $(cat app.token)"
			}
			stopLoad := s.load(*previous + target)
			s.awaitReady(c.scheme)

			if c.before != c.after {
				t.Log("a skipped step stops one node")
				s.nodes[0].stop(syscall.SIGTERM)
				s.wantRefusal("a", server(0, "/fanfold", c.before), "add --insecure")
				s.awaitProgress()
			}
			t.Log("an upgrade, a rollback, and the whole upgrade")
			s.restart(0, server(0, "/fanfold", c.after))
			s.awaitReady(c.scheme)
			s.restart(0, server(0, "/previous", c.before))
			s.awaitReady(c.scheme)
			for i := range s.nodes {
				s.restart(i, server(i, "/fanfold", c.after))
				s.awaitReady(c.scheme)
			}
			s.await("fanfold" + target + " cluster upgrade finish")

			t.Log("a secret for one node is undone")
			const withSecret = "--secret-file /etc/fanfold/secret"
			s.restart(2, server(2, "/fanfold", withSecret))
			s.await("grep 'may lack them' c.log")
			s.restart(2, server(2, "/fanfold", c.after))
			s.awaitReady(c.scheme)

			t.Log("the adoption")
			stopLoad()
			for _, node := range s.nodes {
				node.stop(syscall.SIGTERM)
			}
			for i := range s.nodes {
				command := server(i, "/fanfold", withSecret)
				if name == "open" {
					command = s.unit("HOSTS=a,b,c")
				}
				s.restart(i, command)
			}
			addresses := " --address 10.0.0.1:7400,10.0.0.2:7400,10.0.0.3:7400"
			if name == "open" {
				addresses = " --address a:7400,b:7400,c:7400"
			}
			s.prelude = `ff() { fanfold` + addresses + ` --secret-file etc/secret "$@"; }` + "\n"
			s.awaitFollowers(2)
			s.wantClosed("ff")
			s.sh("[ -e app.token ] || ff token create root --role admin >app.token")
			stopLoad = s.load("fanfold" + addresses + " --tls ca --token $(cat app.token)")
			s.awaitReady("https")
			s.write("enough", "")
			s.await(`sleep 1; [ -z "$(comm -23 <(sort acknowledged) <(sort effects))" ]`)
			stopLoad()
			if repeated := s.sh("sort effects | uniq -d"); repeated != "" {
				t.Errorf("these tasks have run twice:\n%s", repeated)
			}
			t.Log(s.sh("wc -l acknowledged effects; grep -h 'has adopted' a.log b.log c.log"))
			s.nodes[0].stop(syscall.SIGTERM)
			s.wantRefusal("a", server(0, "/fanfold", c.after), "with --secret-file")
		})
	}
}
