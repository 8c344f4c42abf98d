package main

import (
	"bytes"
	"context"
	"errors"
	"io"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/fanfold/fanfold/jepsen-lite/child"
	"github.com/fanfold/fanfold/sdk"
)

// The listen addresses come from the flags, and not from FANFOLD_ADDR, which is for clients.
func TestDev_ListensWhereItIsTold(t *testing.T) {
	ports, err := child.Ports(3)
	if err != nil {
		t.Fatal(err)
	}
	t.Setenv("TMPDIR", t.TempDir())
	t.Setenv("FANFOLD_ADDR", ports[2])
	ctx, stop := context.WithCancel(t.Context())
	var out, errOut bytes.Buffer
	ended := make(chan int, 1)
	go func() {
		ended <- run(ctx, []string{"dev", "--api", ports[0], "--raft", ports[1]}, strings.NewReader(""), &out, &errOut)
	}()
	client, err := sdk.NewClient(sdk.ClientConfig{Addresses: ports[:1]})
	if err != nil {
		t.Fatal(err)
	}
	defer client.Close()
	if _, err := client.Queues(t.Context()); err != nil {
		t.Error(err)
	}
	if child.Free(ports[1]) || !child.Free(ports[2]) {
		t.Errorf("Raft is not at %s, or something is at %s", ports[1], ports[2])
	}
	stop()
	if code := <-ended; code != 0 {
		t.Errorf("exit code %d: %s", code, errOut.String())
	}
	if want := "FANFOLD_ADDR=" + ports[0] + " "; !strings.Contains(out.String(), want) {
		t.Errorf("%q is not in what it says:\n%s", want, out.String())
	}
}

func TestDev_ATemporaryClusterHoldsNoFilesAfterItsEnd(t *testing.T) {
	ports, err := child.Ports(1)
	if err != nil {
		t.Fatal(err)
	}
	store, job := t.TempDir(), sdk.NewJobID()
	t.Setenv("TMPDIR", t.TempDir())
	t.Setenv("FANFOLD_DATA", store)
	ctx, stop := context.WithCancel(t.Context())
	defer stop()
	ended := make(chan int, 1)
	go func() {
		ended <- run(ctx, []string{"dev", "--api", ports[0]}, strings.NewReader(""), io.Discard, io.Discard)
	}()
	client, err := sdk.NewClient(sdk.ClientConfig{Addresses: ports})
	if err != nil {
		t.Fatal(err)
	}
	defer client.Close()
	known, err := client.KnownJobs(ctx)
	held := filepath.Join(store, "jobs", job, "held")
	err = errors.Join(err, os.MkdirAll(held, 0o755))
	for _, cluster := range []string{known.GetClusterId(), "another"} {
		err = errors.Join(err, os.WriteFile(filepath.Join(held, cluster+".0123456789abcdef."+job), nil, 0o644))
	}
	stop()
	<-ended
	if left, _ := os.ReadDir(held); err != nil || len(left) != 1 || left[0].Name() != "another.0123456789abcdef."+job {
		t.Errorf("the holds that are left: %v, %v", left, err)
	}
}
