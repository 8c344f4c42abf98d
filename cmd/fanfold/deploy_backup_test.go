//go:build full

package main

import (
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
)

// deployFiles creates, under dir, the certificates and the key that the deployment files mount.
func deployFiles(t *testing.T) (dir string, run func(args ...string) (string, error)) {
	dir = t.TempDir()
	run = func(args ...string) (string, error) {
		out, err := exec.CommandContext(t.Context(), "fanfold", args...).CombinedOutput()
		return strings.TrimSpace(string(out)), err
	}
	if out, err := run("tls", "init", dir+"/tls", "fanfold-0=127.0.0.1", "fanfold-1=127.0.0.1", "fanfold-2=127.0.0.1",
		"n1=127.0.0.1", "--client", "backup"); err != nil {
		t.Fatal(out, err)
	}
	if err := os.WriteFile(dir+"/backup.key", []byte("correct horse battery staple"), 0o600); err != nil {
		t.Fatal(err)
	}
	return dir, run
}

// backsUp runs a backup command until it has stored a full backup in destination.
func (d *deployment) backsUp(destination string, args []string, env ...string) {
	cmd := exec.CommandContext(d.t.Context(), "fanfold", args...)
	cmd.Env, cmd.Stderr = append(cmd.Environ(), env...), d.t.Output()
	if err := cmd.Start(); err != nil {
		d.t.Fatal(err)
	}
	defer func() { _, _ = cmd.Process.Kill(), cmd.Wait() }()
	d.await("a backup", func() bool {
		found, _ := filepath.Glob(destination + "*.backup")
		return len(found) > 0
	})
}

func TestDeploy_KubernetesBacksUpAndRestoresWithTLS(t *testing.T) {
	old := newDeployment(t)
	dir, run := deployFiles(t)
	volume, bucket := t.TempDir(), dir+"/bucket/"
	mounts := strings.NewReplacer("/tls/", dir+"/tls/", "/key/", dir+"/", "$(DESTINATION)", bucket, "/data/",
		volume+"/", "fanfold-api:", "fanfold-1.fanfold:")
	value := func(file, pattern string) string { return mounts.Replace(deployValue(t, file, pattern)) }
	client := value("kubernetes-tls.yaml", `FANFOLD_TLS, value: (\S+)\}`)
	start := func(d *deployment, pod, data string) {
		args := append([]string{"server"},
			strings.Fields(strings.ReplaceAll(deployValue(t, "kubernetes.yaml", `(?s)args:\n(.*?)\n +env:`),
				"- --", "--"))...)
		for i := range args {
			args[i] = strings.NewReplacer("$(POD)", pod, "/data/", data+"/").Replace(args[i])
		}
		d.start(pod+".fanfold", data, args, map[string]string{
			"FANFOLD_CONFIG_TLS": strings.ReplaceAll(value("kubernetes-tls.yaml", `FANFOLD_CONFIG_TLS, value: (\S+)\}`),
				"$(POD)", pod)})
	}
	succeeds := func(d *deployment, args ...string) (out string) {
		d.await(strings.Join(args, " "), func() bool {
			var err error
			out, err = run(append(args, "--tls", client, "--address", d.local("fanfold-2.fanfold:7400"))...)
			return err == nil
		})
		return out
	}
	for _, pod := range []string{"fanfold-0", "fanfold-1", "fanfold-2"} {
		start(old, pod, "/data")
	}
	const job = "01MAR6Y3A2DDQHXEYMZ40F4JCB"
	succeeds(old, "submit", "--task", "t", "--id", job)
	old.backsUp(bucket,
		strings.Split(old.local(value("kubernetes-backup.yaml", `args: \[(.*)\]`)), ", "), "FANFOLD_TLS="+client)

	if out, err := run(strings.Split(value("kubernetes-restore.yaml", `args: \[(.*)\]`), ", ")...); err != nil {
		t.Fatal(out, err)
	}
	restored := old.another()
	restored.kept = volume
	start(restored, "fanfold-1", "/data")
	start(restored, "fanfold-2", "/data")
	restored.await("the empty nodes to wait", func() bool {
		return strings.Contains(succeeds(restored, "cluster", "status"), "waiting for fanfold-0\n")
	})
	start(restored, "fanfold-0", volume)
	restored.await("three voters",
		func() bool { return strings.Count(succeeds(restored, "cluster", "status"), " follower ") == 2 })
	succeeds(restored, "job", "show", job)
	succeeds(restored, "cluster", "resume", "--yes")
	succeeds(restored, "submit", "--task", "t")
}

func TestDeploy_TheBackupUnitBacksUp(t *testing.T) {
	d := newDeployment(t)
	dir, _ := deployFiles(t)
	d.start("127.0.0.1", "/data", []string{"server", "--id", "n1", "--data", "/data", "--api", "127.0.0.1:7400",
		"--raft", "127.0.0.1:7401"}, nil)
	d.serves(1, "127.0.0.1:7400", "/readyz")
	state := "/var/lib/" + deployValue(t, "fanfold-backup.service", `\nStateDirectory=(.*)`)
	destination := deployValue(t, "fanfold-backup.service", `\nEnvironment=DESTINATION=(.*)`)
	args := unitArguments(t, "fanfold-backup.service",
		"DESTINATION="+strings.Replace(destination, state, dir+"/state", 1), "CREDENTIALS_DIRECTORY="+dir)
	d.backsUp(dir+"/state/", args, "FANFOLD_ADDR="+d.local("127.0.0.1:7400"))
}
