//go:build chaos

package panictest

import (
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"os"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/fanfold/fanfold/jepsen-lite/internal/faultclient"
	"github.com/fanfold/fanfold/jepsen-lite/internal/inject"
	"github.com/fanfold/fanfold/jepsen-lite/internal/testcluster"
	"github.com/fanfold/fanfold/sdk"
	apiv1 "github.com/fanfold/fanfold/sdk/api/v1"
)

// ErrViolated means that a panic affected more than its own job.
var ErrViolated = errors.New("violated")

// maxPause is how long a healthy job may take, including any stall of the cluster.
const maxPause = 5 * time.Second

type run struct {
	site   *testcluster.Site
	client *sdk.Client
	out    io.Writer
	want   []string // expected incidents, in the format of checkNode
}

// Run runs the check in dir. command starts a process that has the sub-command node.
func Run(ctx context.Context, dir string, command []string, out io.Writer) (err error) {
	s, err := testcluster.New(testcluster.Config{
		Dir: dir, Nodes: 3, Command: command, Breakable: true, NodeArgs: []string{"--" + faultclient.FirstFlag, `{"plant_panics":true}`},
	})
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, s.Close()) }()
	if err := s.Start(ctx); err != nil {
		return err
	}
	quiet := slog.New(slog.DiscardHandler)
	client, err := sdk.NewClient(sdk.ClientConfig{Addresses: s.Addresses(), Logger: quiet})
	if err != nil {
		return err
	}
	defer client.Close()
	r := &run{site: s, client: client, out: out}

	if err := r.round(ctx, "with the planted panics", r.runFaultyJobs); err != nil {
		return err
	}
	// SIGKILL loses what was not flushed, so the nodes replay the faulty entries from their logs.
	for _, n := range s.Nodes {
		n.Process.Kill()
	}
	if err := s.Start(ctx); err != nil {
		return err
	}
	return r.round(ctx, "after a restart of all nodes", pause)
}

// round calls the given function under load, and then checks the load's latency and every node.
func (r *run) round(ctx context.Context, name string, during func(context.Context) error) error {
	worker := sdk.NewWorker(r.client, sdk.WorkerConfig{Queues: map[string]int{"default": submitters}, Logger: slog.New(slog.DiscardHandler)})
	worker.Register(increment)
	working, stop := context.WithCancel(ctx)
	var stopped sync.WaitGroup
	stopped.Go(func() { _ = worker.Run(working) }) // a failed worker shows as unfinished jobs
	defer stopped.Wait()
	defer stop()
	if err := new(load).runJob(ctx, r.client, 0); err != nil { // wait until the worker is connected
		return err
	}

	l, err := underLoad(ctx, r.client, during)
	if err != nil {
		return err
	}
	fmt.Fprintf(r.out, "%s: %d other jobs succeeded, the slowest in %v\n", name, l.jobs, l.slowest.Round(time.Millisecond))
	if l.slowest >= maxPause {
		return fmt.Errorf("%w: a healthy job took %v", ErrViolated, l.slowest)
	}
	return r.checkNodes(ctx)
}

func (r *run) runFaultyJobs(ctx context.Context) error {
	for _, p := range inject.PlantedPanics {
		if err := pause(ctx); err != nil {
			return err
		}
		job, err := workflow(p.Workflow).Submit(ctx, r.client, 0)
		if err != nil {
			return err
		}
		_, err = job.Await(ctx)
		if failed := (*sdk.JobError)(nil); !errors.As(err, &failed) || failed.Type != "fanfold.Internal" {
			return fmt.Errorf("%w: the job of %s ended with %v", ErrViolated, p.Workflow, err)
		}
		fmt.Fprintf(r.out, "%s: %v\n", p.Workflow, err)
		r.want = append(r.want, p.Operation+" quarantined job "+job.ID())
	}
	return pause(ctx)
}

// checkNodes compares the state hashes, and checks each node at that point.
func (r *run) checkNodes(ctx context.Context) error {
	leader, err := r.site.AwaitLeader(ctx)
	if err != nil {
		return err
	}
	api, err := r.site.API(leader)
	if err != nil {
		return err
	}
	marker, err := api.HashState(ctx, &apiv1.HashStateRequest{})
	if err != nil {
		return err
	}
	var hashes []string
	for _, n := range r.site.Nodes {
		hash, err := r.checkNode(ctx, n, marker.GetIndex())
		if err != nil {
			return fmt.Errorf("node %s: %w", n.ID, err)
		}
		hashes = append(hashes, hash)
	}
	if len(slices.Compact(slices.Clone(hashes))) != 1 {
		return fmt.Errorf("%w: the state hashes differ: %v", ErrViolated, hashes)
	}
	fmt.Fprintf(r.out, "all nodes have the hash %.12s at index %d, and %d failed jobs\n", hashes[0], marker.GetIndex(), len(r.want))
	return nil
}

func (r *run) checkNode(ctx context.Context, n *testcluster.Node, index uint64) (hash string, err error) {
	if err := n.Process.Crashed(); err != nil {
		return "", fmt.Errorf("%w: %w", ErrViolated, err)
	}
	api, err := r.site.API(n)
	if err != nil {
		return "", err
	}
	answer, err := api.NodeHash(ctx, &apiv1.NodeHashRequest{Index: index, WaitMs: 30_000})
	if err != nil {
		return "", err
	}
	if !answer.GetKnown() {
		return "", fmt.Errorf("it has no hash at index %d", index)
	}
	status, err := r.site.Status(ctx, n)
	if err != nil {
		return "", err
	}
	var got []string
	for _, e := range status.GetInternalErrors() {
		got = append(got, e.GetOperation()+" "+e.GetAction()+" "+e.GetSubject())
	}
	if failed := status.GetCounters().GetJobsFailed(); !slices.Equal(got, r.want) || failed != uint64(len(r.want)) {
		return "", fmt.Errorf("%w: %d jobs have failed, with the internal errors %q; want %q", ErrViolated, failed, got, r.want)
	}
	log, err := os.ReadFile(n.Log)
	if err == nil && strings.Count(string(log), "inject.plantedPanic") < len(r.want) {
		err = fmt.Errorf("%w: its log lacks the stack of a panic", ErrViolated)
	}
	return answer.GetHash(), err
}
