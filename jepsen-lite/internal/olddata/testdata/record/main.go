// Command record runs the jobs of package app on a node until they are half done, and then ends the
// node. record.sh builds it with the SDK of a release, and runs it in an empty directory.
//
//	record FANFOLD MINOR FORM
//
// It writes the data directory "data", and recording.json. The forms are:
//
//	stopped  The node is stopped cleanly, after it has written "backup".
//	killed   The node is killed.
//	bolt     As killed, with the Raft log in bolt.
//	secret   As stopped, with the cluster secret "secret", which also encrypts the backup.
package main

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"log"
	"net"
	"os"
	"os/exec"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"time"

	"github.com/fanfold/fanfold/jepsen-lite/internal/olddata/testdata/app"
	"github.com/fanfold/fanfold/sdk"
)

var (
	node        *exec.Cmd // the latest server, or nil
	serverFlags = []string{"--id", "n1", "--data", "data", "--log", "error"}
	clientFlags []string
)

func main() {
	minor, err := strconv.Atoi(os.Args[2])
	check("release", err)
	form := os.Args[3]
	ctx, cancel := context.WithTimeout(context.Background(), app.MaxRecordingTime)
	defer cancel()

	client, err := sdk.NewClient(createCluster(form))
	check("client", err)
	application := app.New(minor, true)
	recording := app.Recording{Time: time.Now().UTC(), Jobs: map[string]string{}}
	for _, c := range application.Cases {
		recording.Jobs[c.Name], err = c.Start(ctx, client, c.Name)
		check(c.Name, err)
	}

	// A clean stop flushes the state. So after a kill, the state has the submissions, and only the
	// log has what the worker did.
	stopNode()
	startNode()
	recording.Keys = work(ctx, application, client, recording.Jobs)

	if form == "stopped" || form == "secret" {
		if minor >= 2 {
			output("backup", "backup")
		}
		stopNode()
	} else {
		killNode()
	}
	check("time limit", ctx.Err())
	text, err := json.MarshalIndent(recording, "", "\t")
	check("recording", err)
	check("recording", os.WriteFile("recording.json", text, 0o644))
}

// work starts a worker, which keeps its leases until the process exits. It returns the idempotency
// keys of the runs when every job is where its case wants it.
func work(ctx context.Context, application *app.App, client *sdk.Client, jobs map[string]string) map[string]string {
	go func() { check("worker", application.Worker(client, nil).Run(context.Background())) }()
	var want []string
	for _, c := range application.Cases {
		if c.Advance != nil {
			check(c.Name, c.Advance(ctx, client, jobs[c.Name]))
		}
		want = append(want, strings.Fields(c.Before)...)
	}
	slices.Sort(want)
	application.AwaitRuns(ctx, want)
	time.Sleep(2 * time.Second) // for the last reports; the test fails if one is missing
	got, keys := application.Runs()
	if !slices.Equal(got, want) {
		check("runs", fmt.Errorf("\n got %s\nwant %s", got, want))
	}
	return keys
}

// createCluster starts the node for the first time, and returns the configuration of its client.
func createCluster(form string) sdk.ClientConfig {
	address := freeAddress()
	serverFlags = append(serverFlags, "--api", address, "--raft", freeAddress())
	check("address", os.Setenv("FANFOLD_ADDR", address))
	switch form {
	case "bolt":
		serverFlags = append(serverFlags, "--log-store", "bolt")
	case "secret":
		output("secret", "create", "secret")
		check("ca.crt", os.WriteFile("ca.crt", output("secret", "ca", "secret"), 0o644))
		check("ca.crt", os.Setenv("FANFOLD_TLS", "."))
		serverFlags = append(serverFlags, "--secret-file", "secret")
		clientFlags = []string{"--secret-file", "secret"}
	}
	startNode()
	if form == "secret" {
		token := bytes.TrimSpace(output("token", "create", "app", "--role", "admin"))
		check("token", os.WriteFile("token", token, 0o644))
		check("token", os.Setenv("FANFOLD_TOKEN", string(token)))
	}
	config := app.ClientConfig()
	config.Addresses = []string{address}
	return config
}

func freeAddress() string {
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	check("port", err)
	defer listener.Close()
	return listener.Addr().String()
}

// output runs a command of the release's binary.
func output(args ...string) []byte {
	cmd := exec.Command(os.Args[1], append(args, clientFlags...)...)
	cmd.Stderr = os.Stderr
	out, err := cmd.Output()
	check(args[0], err)
	return out
}

func startNode() {
	node = exec.Command(os.Args[1], append([]string{"server"}, serverFlags...)...)
	node.Stderr = os.Stderr
	check("start", node.Start())
	// Commands give up at once on a node that does not listen yet.
	for range 300 {
		if conn, err := net.Dial("tcp", os.Getenv("FANFOLD_ADDR")); err == nil {
			conn.Close()
			return
		}
		time.Sleep(100 * time.Millisecond)
	}
	check("start", errors.New("the node does not listen"))
}

func stopNode() {
	check("stop", node.Process.Signal(syscall.SIGTERM))
	check("stop", node.Wait())
}

func killNode() {
	if node != nil && node.Process != nil {
		_ = node.Process.Kill()
		_ = node.Wait()
	}
}

func check(what string, err error) {
	if err != nil {
		killNode()
		log.Fatalf("%s: %v", what, err)
	}
}
