package main

import (
	"bytes"
	"context"
	"errors"
	"log/slog"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/fanfold/fanfold/cluster"
	"github.com/fanfold/fanfold/cmd/fanfold/internal/exit"
	"github.com/fanfold/fanfold/engine"
	"github.com/fanfold/fanfold/fsm"
	"github.com/fanfold/fanfold/jepsen-lite/child"
)

// oldSnapshot returns the state of a new cluster that has the version before the minimum.
func oldSnapshot(t *testing.T) *bytes.Buffer {
	m, err := fsm.Open(vfs.NewMem(), "state", fsm.Options{Logger: slog.New(slog.DiscardHandler)})
	if err != nil {
		t.Fatal(err)
	}
	defer m.Close()
	first, err := fsm.EncodeEntry(0, fsm.FoundCluster([16]byte{1}, engine.MinVersion-1))
	if err != nil {
		t.Fatal(err)
	}
	if _, err := m.Apply([]fsm.LogEntry{{Index: 1, Term: 1, Data: first}}); err != nil {
		t.Fatal(err)
	}
	var snapshot bytes.Buffer
	if _, err := m.WriteSnapshot(&snapshot); err != nil {
		t.Fatal(err)
	}
	return &snapshot
}

// serveOldData runs a single node on oldSnapshot, and returns its API address once it leads.
func serveOldData(t *testing.T) string {
	dir := t.TempDir()
	logger := slog.New(slog.DiscardHandler)
	if _, err := (cluster.Restore{NodeID: "n1", DataDir: dir, Logger: logger}).Run(oldSnapshot(t)); err != nil {
		t.Fatal(err)
	}
	ports, err := child.Ports(2)
	if err != nil {
		t.Fatal(err)
	}
	node, err := cluster.Open(cluster.Config{
		NodeID: "n1", DataDir: dir, APIAddress: ports[0], RaftAddress: ports[1], Logger: logger,
	})
	if err != nil {
		t.Fatal(err)
	}
	ended := make(chan error)
	go func() { ended <- node.Run(t.Context()) }()
	t.Cleanup(func() {
		<-ended
		node.Close()
	})
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	leads := func() bool {
		_, leading := node.Leading()
		return leading && node.Status().LeaderAddress == ports[0]
	}
	if !child.Poll(ctx, leads) {
		t.Fatal("the node does not lead")
	}
	return ports[0]
}

func TestOldData_CommandsSayHowToFinishTheUpgrade(t *testing.T) {
	address := serveOldData(t)
	dir := t.TempDir()
	backup := filepath.Join(dir, "old.backup")
	for _, step := range []struct {
		command string
		code    exit.Code
		output  string
	}{
		{command: "queue pause default", code: exit.Conflict, output: "run `fanfold cluster upgrade finish`"},
		{command: "job list"},
		{command: "cluster status", output: "runs no jobs below version 11"},
		{command: "doctor", code: exit.Failure, output: "runs no jobs below version 11"},
		{command: "backup " + backup},
		{
			command: "restore " + backup + " --id n1 --data " + filepath.Join(dir, "restored"),
			output:  "next: run `fanfold cluster upgrade finish`",
		},
		{command: "cluster upgrade finish", output: "the cluster is at version"},
		{command: "namespace set shop --jobs 10"},
		{command: "submit --task t", code: exit.Conflict, output: "is paused"},
		{command: "cluster resume --yes", output: "is resumed"},
		{command: "submit --task t"},
	} {
		var output strings.Builder
		code := run(t.Context(), append(strings.Fields(step.command), "--address", address), nil, &output, &output)
		if code != int(step.code) {
			t.Errorf("%s: got exit code %d, want %d:\n%s", step.command, code, step.code, &output)
		}
		if !strings.Contains(output.String(), step.output) {
			t.Errorf("%s does not say %q:\n%s", step.command, step.output, &output)
		}
	}
}

func TestOldData_MapStartsOverOnlyWithFresh(t *testing.T) {
	cache := t.TempDir()
	t.Setenv("XDG_CACHE_HOME", cache)
	t.Setenv("HOME", cache) // for systems without that variable
	t.Chdir(t.TempDir())
	wantExit := func(want exit.Code, flags ...string) {
		t.Helper()
		var output strings.Builder
		args := slices.Concat([]string{"map"}, flags, []string{"--attempts", "1", "test -e {}", ":::", "flag"})
		if code := run(t.Context(), args, nil, &output, &output); code != int(want) {
			t.Fatalf("%q: got exit code %d, want %d:\n%s", args, code, want, &output)
		}
	}
	wantExit(exit.JobFailed)
	userCache, _ := os.UserCacheDir() // the command has just used it
	journals, _ := filepath.Glob(filepath.Join(userCache, "fanfold-map", "*.run"))
	if len(journals) != 1 {
		t.Fatalf("got the journals %q, want one", journals)
	}
	dir := strings.TrimSuffix(journals[0], ".run") + ".node"
	if err := errors.Join(os.RemoveAll(dir), os.WriteFile("flag", nil, 0o600)); err != nil {
		t.Fatal(err)
	}
	restore := cluster.Restore{NodeID: "n1", DataDir: dir, Logger: slog.New(slog.DiscardHandler)}
	if _, err := restore.Run(oldSnapshot(t)); err != nil {
		t.Fatal(err)
	}
	wantExit(exit.Conflict)
	wantExit(exit.OK, "--fresh")
}
