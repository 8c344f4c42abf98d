package main

import (
	"context"
	"fmt"
	"os"
	"sync/atomic"
	"time"

	"github.com/dbos-inc/dbos-transact-golang/dbos"
	"github.com/jackc/pgx/v5/pgxpool"
	b "peers/benchlib"
	"peers/benchlib/flows"
)

const (
	// workerConnections is the size of the pool that DBOS creates by default.
	workerConnections = 20
	// saturatedPoll is the shortest polling interval at the maximum rate. Every waiting workflow
	// polls for its child's result, and faster polls would take PostgreSQL's time from the work.
	saturatedPoll = 50 * time.Millisecond
	// queueDiscovery is how long a worker may take to notice a new or changed queue.
	queueDiscovery = 1200 * time.Millisecond
)

// application is one process of a DBOS application, with the workflows of W10 to W13.
type application struct {
	dbos      dbos.Context
	queue     dbos.Queue   // nil in W10, so that nothing polls
	poll      atomic.Int64 // how often a workflow polls for a child's result, in nanoseconds
	workflows map[flows.Kind]dbos.Workflow[flows.Input, int]
}

func increment(_ dbos.Context, n int) (int, error) { return flows.Step(n), nil }

func (a *application) steps(c dbos.Context, in flows.Input) (n int, err error) {
	n = in.ID
	for range flows.Length {
		n, err = dbos.RunAsStep(c, func(context.Context) (int, error) { return flows.Step(n), nil })
		if err != nil {
			return 0, err
		}
	}
	return n, nil
}

func (a *application) calls(c dbos.Context, in flows.Input) (int, error) {
	n := in.ID
	for range flows.Length {
		call, err := dbos.RunWorkflow(c, increment, n, dbos.WithQueue(a.queue))
		if err != nil {
			return 0, err
		}
		if n, err = a.await(call); err != nil {
			return 0, err
		}
	}
	return n, nil
}

func (a *application) fanOut(c dbos.Context, in flows.Input) (sum int, err error) {
	calls := make([]dbos.WorkflowHandle[int], flows.Width)
	for i := range calls {
		if calls[i], err = dbos.RunWorkflow(c, increment, in.ID+i, dbos.WithQueue(a.queue)); err != nil {
			return 0, err
		}
	}
	for _, call := range calls {
		n, err := a.await(call)
		if err != nil {
			return 0, err
		}
		sum += n
	}
	return sum, nil
}

func (a *application) await(call dbos.WorkflowHandle[int]) (int, error) {
	return call.GetResult(dbos.WithHandlePollingInterval(time.Duration(a.poll.Load())))
}

// run starts a workflow in this process, which is DBOS's fastest way: it passes through no queue,
// and its result arrives without polling.
func (a *application) run(ctx context.Context, kind flows.Kind, in flows.Input) (int, error) {
	handle, err := dbos.RunWorkflow(a.dbos, a.workflows[kind], in)
	if err != nil {
		return 0, err
	}
	deadline, _ := ctx.Deadline() // every phase has one
	return handle.GetResult(dbos.WithHandleTimeout(time.Until(deadline)))
}

func launchApplication(id int, kind flows.Kind) *application {
	config, err := pgxpool.ParseConfig(os.Getenv("PEER_PG"))
	b.Must(err)
	config.MaxConns = workerConnections
	connections, err := pgxpool.NewWithConfig(context.Background(), config)
	b.Must(err)

	a := &application{}
	a.poll.Store(int64(poll))
	a.workflows = map[flows.Kind]dbos.Workflow[flows.Input, int]{
		flows.Steps: a.steps, flows.Calls: a.calls, flows.FanOut: a.fanOut,
	}
	a.dbos, err = dbos.NewContext(context.Background(), dbos.Config{
		AppName:            "peer",
		ApplicationVersion: "1",
		ExecutorID:         fmt.Sprint("worker", id),
		SystemDBPool:       connections,
		Logger:             quiet(),
	})
	b.Must(err)
	dbos.RegisterWorkflow(a.dbos, increment)
	dbos.RegisterWorkflow(a.dbos, a.workflows[kind], dbos.WithWorkflowName(string(kind)))
	b.Must(dbos.Launch(a.dbos))
	if kind != flows.Steps {
		slots := dbos.WithWorkerConcurrency(flows.Slots)
		a.queue, err = dbos.RegisterQueue(a.dbos, "q", slots, dbos.WithQueueBasePollingInterval(poll))
		b.Must(err)
	}
	return a
}

// runWorkflows spreads the clients over the workers, because DBOS is a library: the process that
// starts a workflow is also a worker.
func runWorkflows(workload flows.Workload) b.M {
	workers := make([]*application, flows.Workers)
	for i := range workers {
		workers[i] = launchApplication(i, workload.Kind)
	}
	time.Sleep(queueDiscovery)
	clients := 0
	system := flows.System{
		Connect: func() (flows.Client, error) {
			clients++
			return workers[clients%len(workers)].run, nil
		},
		// Without new statistics, PostgreSQL keeps the plans that it chose for empty tables.
		Warmed: func() error {
			_, err := pool.Exec(context.Background(), "analyze")
			return err
		},
	}
	if workload.Kind != flows.Steps {
		system.Saturating = func() error { return pollEvery(max(poll, saturatedPoll), workers) }
	}
	result, err := workload.Run(context.Background(), system)
	b.Must(err)
	return result
}

// pollEvery sets how often the workers poll the queue, and the workflows their children.
func pollEvery(interval time.Duration, workers []*application) error {
	for _, worker := range workers {
		worker.poll.Store(int64(interval))
		if err := worker.queue.SetPollingInterval(worker.dbos, interval); err != nil {
			return err
		}
	}
	time.Sleep(queueDiscovery)
	return nil
}
