package main

import (
	"context"
	"errors"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/rogpeppe/go-internal/testscript"

	"github.com/fanfold/fanfold/cluster/secret"
	"github.com/fanfold/fanfold/cmd/fanfold/internal/apiclient"
	"github.com/fanfold/fanfold/cmd/fanfold/internal/localcluster"
	"github.com/fanfold/fanfold/jepsen-lite/child"
	apiv1 "github.com/fanfold/fanfold/sdk/api/v1"
	"github.com/fanfold/fanfold/sdk/api/wire/certs"
)

// code N COMMAND...: the command must end with the exit code N.
func scriptCode(ts *testscript.TestScript, neg bool, args []string) {
	if neg || len(args) < 2 {
		ts.Fatalf("usage: code N COMMAND...")
	}
	want := mustInt(ts, args[0])
	err := ts.Exec(args[1], args[2:]...)
	got := 0
	var failed *exec.ExitError
	switch {
	case errors.As(err, &failed):
		got = failed.ExitCode()
	case err != nil:
		ts.Fatalf("%v", err)
	}
	if got != want {
		ts.Fatalf("%s ended with %d, want %d", strings.Join(args[1:], " "), got, want)
	}
}

// node [FLAG...]: starts a node with its data in $WORK/node, waits until it leads, and sets
// FANFOLD_ADDR.
func scriptNode(ts *testscript.TestScript, neg bool, args []string) {
	cluster, err := localcluster.NewCluster(ts.MkAbs("."), 1, "")
	ts.Check(err)
	ports, err := child.Ports(2)
	ts.Check(err)
	node := cluster.Nodes[0]
	node.API, node.Raft = ports[0], ports[1]
	cmd := exec.Command(fanfold(ts), "server", "--id", node.ID, "--data", ts.MkAbs("node"), "--api",
		node.API, "--raft", node.Raft)
	cmd.Args = append(cmd.Args, args...)
	logs, err := os.Create(ts.MkAbs("node.log"))
	ts.Check(err)
	cmd.Stdout, cmd.Stderr = logs, logs
	ts.Check(cmd.Start())
	ts.Check(logs.Close())
	done := make(chan struct{})
	go func() {
		_ = cmd.Wait()
		close(done)
	}()
	*ts.Value("node").(*scriptedNode) = scriptedNode{cmd.Process, done}
	ts.Defer(func() {
		_ = cmd.Process.Kill()
		<-done
	})
	ts.Setenv("FANFOLD_ADDR", node.API)
	ctx, cancel := context.WithTimeout(context.Background(), 30*time.Second)
	defer cancel()
	at := cluster.Remote()
	if i := slices.Index(args, "--tls"); i >= 0 {
		folder, err := certs.Open(ts.MkAbs(args[i+1]))
		ts.Check(err)
		at = apiclient.NewSecure([]string{node.API}, folder, "")
	}
	if i := slices.Index(args, "--secret-file"); i >= 0 {
		holder, err := secret.OpenOperator(ts.MkAbs(args[i+1]))
		ts.Check(err)
		at = apiclient.NewOperator([]string{node.API}, holder)
	}
	for {
		answer, err := at.At(node.API).ClusterStatus(ctx, &apiv1.ClusterStatusRequest{})
		if err == nil && answer.GetLeaderId() == node.ID {
			return
		}
		select {
		case <-done:
			ts.Fatalf("the node ended:\n%s", ts.ReadFile("node.log"))
		case <-ctx.Done():
			ts.Fatalf("the node does not lead:\n%s", ts.ReadFile("node.log"))
		case <-time.After(20 * time.Millisecond):
		}
	}
}

// join ID [FLAG...]: starts another node, which joins the one that the command node started.
func scriptJoin(ts *testscript.TestScript, neg bool, args []string) {
	ports, err := child.Ports(2)
	ts.Check(err)
	cmd := exec.Command(fanfold(ts),
		append([]string{"server", "--id", args[0], "--data", ts.MkAbs(args[0]), "--api", ports[0], "--raft", ports[1],
			"--join", ts.Getenv("FANFOLD_ADDR")}, args[1:]...)...)
	cmd.Env = append(os.Environ(), "FANFOLD_TOKEN="+ts.Getenv("FANFOLD_TOKEN"))
	ts.Check(cmd.Start())
	ts.Defer(func() {
		_ = cmd.Process.Kill()
		_ = cmd.Wait()
	})
}

// scriptedNode is the process that the script's command node started.
type scriptedNode struct {
	process *os.Process
	done    chan struct{}
}

// shutdown: asks the node that the command node started to stop, and waits. It must not be named
// stop: testscript's own commands take precedence, and that one ends the script as passed.
func scriptShutdown(ts *testscript.TestScript, neg bool, args []string) {
	node := ts.Value("node").(*scriptedNode)
	ts.Check(node.process.Signal(os.Interrupt))
	<-node.done
}

// workers N: waits until N workers are connected.
func scriptWorkers(ts *testscript.TestScript, neg bool, args []string) {
	if neg || len(args) != 1 {
		ts.Fatalf("usage: workers N")
	}
	deadline := time.Now().Add(20 * time.Second)
	for time.Now().Before(deadline) {
		ts.Check(ts.Exec("fanfold", "worker", "list"))
		if strings.Count(ts.ReadFile("stdout"), " open ") == mustInt(ts, args[0]) {
			return
		}
		time.Sleep(50 * time.Millisecond)
	}
	ts.Fatalf("there are not %s workers", args[0])
}

func mustInt(ts *testscript.TestScript, text string) int {
	n, err := strconv.Atoi(text)
	ts.Check(err)
	return n
}

// fanfold is the path of the command under test.
func fanfold(ts *testscript.TestScript) string {
	for _, dir := range filepath.SplitList(ts.Getenv("PATH")) {
		path := filepath.Join(dir, "fanfold")
		if _, err := os.Stat(path); err == nil {
			return path
		}
	}
	ts.Fatalf("fanfold is not in PATH")
	return ""
}
