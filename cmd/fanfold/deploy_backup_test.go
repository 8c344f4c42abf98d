//go:build full

package main

import (
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
)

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

func TestDeploy_TheBackupUnitBacksUp(t *testing.T) {
	d := newDeployment(t)
	dir := t.TempDir()
	if err := os.WriteFile(dir+"/backup.key", []byte("correct horse battery staple"), 0o600); err != nil {
		t.Fatal(err)
	}
	d.start("127.0.0.1", "/data", []string{"server", "--id", "n1", "--data", "/data", "--api", "127.0.0.1:7400",
		"--raft", "127.0.0.1:7401"})
	d.serves(1, "127.0.0.1:7400", "/readyz")
	state := "/var/lib/" + deployValue(t, "fanfold-backup.service", `\nStateDirectory=(.*)`)
	destination := deployValue(t, "fanfold-backup.service", `\nEnvironment=DESTINATION=(.*)`)
	args := unitArguments(t, "fanfold-backup.service",
		"DESTINATION="+strings.Replace(destination, state, dir+"/state", 1), "CREDENTIALS_DIRECTORY="+dir)
	d.backsUp(dir+"/state/", args, "FANFOLD_ADDR="+d.local("127.0.0.1:7400"))
}
