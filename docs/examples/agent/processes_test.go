//go:build full && unix

package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"log"
	"net"
	"os"
	"os/exec"
	"strings"
	"syscall"
	"testing"
	"time"

	"connectrpc.com/connect"

	"github.com/fanfold/fanfold/sdk"
	apiv1 "github.com/fanfold/fanfold/sdk/api/v1"
	"github.com/fanfold/fanfold/sdk/api/v1/apiv1connect"
)

var (
	binary  = flag.String("fanfold", "", "absolute path of the binary for the tests with real processes")
	workFor = flag.String("work-for", "", "run a worker for these nodes, instead of the tests")
	stalls  = flag.Bool("stalls", false, "that worker hangs in the second turn")
)

func TestMain(m *testing.M) {
	flag.Parse()
	if *workFor == "" {
		os.Exit(m.Run())
	}
	client, err := sdk.NewClient(sdk.ClientConfig{Addresses: strings.Split(*workFor, ",")})
	check(err)
	worker := sdk.NewWorker(client, sdk.WorkerConfig{})
	worker.Register(testAgent(client, *stalls))
	log.Fatal(worker.Run(context.Background()))
}

// spawn starts a process. The returned function, or the end of the test, kills it and its children.
func spawn(t testing.TB, name string, args ...string) (kill func()) {
	cmd := exec.Command(name, args...)
	if errors.Is(cmd.Err, exec.ErrNotFound) {
		t.Skip("it needs", name)
	}
	cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: true}
	must(t, cmd.Start())
	kill = func() {
		if cmd.ProcessState == nil {
			_ = syscall.Kill(-cmd.Process.Pid, syscall.SIGKILL)
			_ = cmd.Wait()
		}
	}
	t.Cleanup(kill)
	return kill
}

// nodes is a cluster of three processes.
type nodes struct {
	addresses []string
	kill      map[string]func() // by ID
	client    *sdk.Client
}

func startNodes(t testing.TB, interceptors ...connect.Interceptor) *nodes {
	if *binary == "" {
		t.Skip("it needs -fanfold")
	}
	free := freeAddresses(t, 6)
	c := &nodes{addresses: free[:3], kill: map[string]func(){}}
	var peers []string
	for i, api := range c.addresses {
		peers = append(peers, fmt.Sprintf("n%d=%s/%s", i, free[3+i], api))
	}
	for i, api := range c.addresses {
		id := fmt.Sprint("n", i)
		c.kill[id] = spawn(t, *binary, "server", "--id", id, "--data", t.TempDir(),
			"--api", api, "--raft", free[3+i], "--peers", strings.Join(peers, ","))
	}
	var err error
	c.client, err = sdk.NewClient(sdk.ClientConfig{Addresses: c.addresses, Interceptors: interceptors})
	must(t, err)
	t.Cleanup(func() { c.client.Close() })
	c.status(t)
	return c
}

func freeAddresses(t testing.TB, n int) (all []string) {
	for range n {
		listener, err := net.Listen("tcp", "127.0.0.1:0")
		must(t, err)
		defer listener.Close()
		all = append(all, listener.Addr().String())
	}
	return all
}

// status waits for a leader.
func (c *nodes) status(t testing.TB) (status *apiv1.ClusterStatusResponse) {
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	must(t, c.client.Call(ctx, func(ctx context.Context, api apiv1connect.FanfoldClient) error {
		res, err := api.ClusterStatus(ctx, new(apiv1.ClusterStatusRequest))
		if err != nil {
			return err
		}
		if status = res; status.LeaderId == "" {
			return sdk.ErrNoLeader
		}
		return nil
	}))
	return status
}
