package runcmd

import (
	"context"
	"errors"
	"fmt"
	"os"
	"time"

	"github.com/fanfold/fanfold/cluster"
	"github.com/fanfold/fanfold/cluster/statusview"
	"github.com/fanfold/fanfold/cmd/fanfold/internal/apiclient"
	"github.com/fanfold/fanfold/cmd/fanfold/internal/cli"
	"github.com/fanfold/fanfold/cmd/fanfold/internal/exit"
	"github.com/fanfold/fanfold/cmd/fanfold/internal/filemap"
	"github.com/fanfold/fanfold/jepsen-lite/child"
	"github.com/fanfold/fanfold/sdk"
	apiv1 "github.com/fanfold/fanfold/sdk/api/v1"
	"github.com/fanfold/fanfold/sdk/api/v1/apiv1connect"
)

// connectFunc returns a client, and a function that closes it. dir holds the data of an embedded
// node.
type connectFunc = func(ctx context.Context, dir string) (*sdk.Client, func() error, error)

// selectCluster returns the address of the cluster that runs a map or a map-reduce, and a function
// that connects to it. If none is configured, the address is empty and the function starts a node.
// With fresh, it discards a run that the node cannot resume.
func selectCluster(a *cli.App, config sdk.ClientConfig, fresh bool) (address string, connect connectFunc) {
	if a.Target.Configured {
		return a.Address, connectTo(config)
	}
	return "", func(ctx context.Context, dir string) (*sdk.Client, func() error, error) {
		client, stop, err := startEmbeddedNode(ctx, a, dir)
		if !fresh || !errors.Is(err, errOldRun) {
			return client, stop, err
		}
		if err := os.RemoveAll(dir); err != nil {
			return nil, nil, err
		}
		return startEmbeddedNode(ctx, a, dir)
	}
}

// connectTo returns a function that connects to an existing cluster.
func connectTo(config sdk.ClientConfig) connectFunc {
	return func(context.Context, string) (*sdk.Client, func() error, error) {
		client, err := sdk.NewClient(config)
		if err != nil {
			return nil, nil, err
		}
		return client, client.Close, nil
	}
}

// anyPort is the Raft address of a node that no other calls. Such a node starts without a delay.
const anyPort = "127.0.0.1:0"

// startEmbeddedNode runs a node in this process, with its data in dir. It returns a client of the
// node, and a function that stops both.
func startEmbeddedNode(ctx context.Context, a *cli.App, dir string) (*sdk.Client, func() error, error) {
	ports, err := child.Ports(1)
	if err != nil {
		return nil, nil, err
	}
	logger, err := cli.NewLogger(a.Err, "error")
	if err != nil {
		return nil, nil, err
	}
	node, err := cluster.Open(cluster.Config{
		NodeID: "n1", DataDir: dir, APIAddress: ports[0], RaftAddress: anyPort, Private: true,
		Logger: logger, Version: a.Version,
	})
	if errors.Is(err, cluster.ErrInUse) {
		return nil, nil, exit.With(exit.Conflict, "wait for it to finish",
			errors.New("the same command line is already running"))
	}
	if err != nil {
		return nil, nil, cli.NodeError(err)
	}
	working, stop := context.WithCancel(context.WithoutCancel(ctx))
	ended := make(chan error, 1)
	go func() { ended <- errors.Join(node.Run(working), node.Close()) }()
	var client *sdk.Client
	if err = checkResumable(ctx, node, dir, ended); err == nil {
		client, err = sdk.NewClient(sdk.ClientConfig{Addresses: ports})
	}
	if err != nil {
		stop()
		return nil, nil, errors.Join(err, cli.NodeError(<-ended))
	}
	return client, func() error {
		err := client.Close()
		stop()
		return errors.Join(err, cli.NodeError(<-ended))
	}, nil
}

// leaderPoll is how often a starting node is asked whether it leads.
const leaderPoll = 5 * time.Millisecond

var errOldRun = errors.New("an earlier release has left this run unfinished")

// checkResumable fails if dir holds a run of an old release, whose node would reject every call
// until the client gave up. It waits until the node leads or has ended, and leaves its error in
// ended.
func checkResumable(ctx context.Context, node *cluster.Node, dir string, ended chan error) error {
	for len(ended) == 0 {
		leader, leads := node.Leading()
		if leads && leader.CheckUpgraded() != nil {
			return exit.With(exit.Conflict,
				fmt.Sprintf("to resume it, start `fanfold dev --data %s`, run `fanfold cluster upgrade finish`, "+
					"and stop it again; to start over, add --fresh", dir),
				errOldRun)
		}
		if leads {
			return nil
		}
		if err := apiclient.Sleep(ctx, leaderPoll); err != nil {
			return err
		}
	}
	return errors.New("the local node has stopped")
}

// checkCommandWorkers requires a cluster for --remote, and prints note if no connected worker runs
// task, because the job would wait for one.
func checkCommandWorkers(ctx context.Context, a *cli.App, task, note string) error {
	if !a.Target.Configured {
		return exit.Usagef("--remote requires a cluster with workers: select it with --address, --context or FANFOLD_ADDR")
	}
	client, err := a.Client()
	if err != nil {
		return err
	}
	answer, err := apiclient.Call(ctx, client, apiv1connect.FanfoldClient.ListWorkers, &apiv1.ListWorkersRequest{})
	if err != nil {
		return err
	}
	if need := (statusview.Need{Task: task, Queue: filemap.CommandQueue}); need.Missing(answer.GetWorkers()) != "" {
		fmt.Fprintln(a.Err, "note:", note)
	}
	return nil
}
