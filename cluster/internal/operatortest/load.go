package operatortest

import (
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	"log/slog"
	"sync"
	"time"

	"github.com/fanfold/fanfold/sdk"
)

const (
	taskName       = "operator.size"
	submitInterval = 500 * time.Millisecond
	// submitTimeout leaves the SDK time to give up on a silent node and try another.
	submitTimeout = 15 * time.Second
)

// task has more attempts than the faults of a plan can use up.
var task = sdk.NewTask(taskName,
	func(_ context.Context, in []byte) (int, error) { return len(in), nil },
	sdk.Retry(sdk.RetryPolicy{MaxAttempts: 1000, CrashLimit: 1000, First: time.Second, Cap: time.Second}))

var quiet = slog.New(slog.DiscardHandler)

// deploy gives the operator's client, the backup and the application the present addresses and
// tokens.
func (r *run) deploy() action {
	return action{name: "configure the clients", try: func(context.Context) error {
		r.stopApp()
		ctx, cancel := context.WithCancel(r.ctx)
		r.stopApp = cancel
		config := sdk.ClientConfig{
			Certificates: r.certificatesOf(clientName),
			Token:        r.tokens[sdk.RoleAdmin].secret,
			Dialer:       r.site.Dial,
			Logger:       quiet,
		}
		for _, n := range r.members() {
			config.Addresses = append(config.Addresses, n.api())
		}
		admin, err := sdk.NewClient(config)
		if err != nil {
			return err
		}
		r.admin = admin
		r.locked(func() {
			r.target = target{addresses: config.Addresses, certificates: config.Certificates, token: config.Token}
		})
		if r.backup.stop != nil {
			r.restartBackup()
		}
		context.AfterFunc(ctx, func() { _ = admin.Close() })
		config.Token = r.tokens[sdk.RoleSubmit].secret
		config.WorkerToken = r.tokens[sdk.RoleWork].secret
		if config.Token != "" { // a job from before the first token would be no secret
			r.tasks.Go(func() { r.runApplication(ctx, config) })
		}
		return nil
	}}
}

// runApplication submits jobs and runs them, until ctx is done.
func (r *run) runApplication(ctx context.Context, config sdk.ClientConfig) {
	client, err := sdk.NewClient(config)
	if err != nil {
		r.must(err)
		return
	}
	defer client.Close()
	worker := sdk.NewWorker(client, sdk.WorkerConfig{DrainTimeout: time.Second, Logger: quiet})
	worker.Register(task)
	var working sync.WaitGroup
	defer working.Wait()
	working.Go(func() {
		if err := worker.Run(ctx); ctx.Err() == nil {
			r.logf("the worker has stopped: %v", err) // its unfinished jobs fail the run
		}
	})
	for ctx.Err() == nil {
		_ = r.submit(ctx, client, nil) // the supervisor judges failures by how long they last
		sleep(ctx, submitInterval)
	}
}

func (r *run) submit(ctx context.Context, client *sdk.Client, input []byte) error {
	ctx, cancel := context.WithTimeout(ctx, submitTimeout)
	defer cancel()
	began := time.Now()
	job, err := task.Submit(ctx, client, input)
	if err != nil {
		r.jobs.noteFailure(err)
		return err
	}
	r.jobs.add(receipt{id: job.ID(), submitted: began, acknowledged: time.Now()})
	return nil
}

// fillState submits enough incompressible data for a transfer to take transferTime.
func (r *run) fillState() action {
	const jobs = 24
	return action{name: "fill the state", try: func(ctx context.Context) error {
		encoded := r.site.Bandwidth() * int(transferTime.Seconds()) / jobs
		for range jobs {
			input := make([]byte, encoded*3/4) // JSON has it in base64
			rand.Read(input)
			if err := r.submit(ctx, r.admin, input); err != nil {
				return err
			}
		}
		return nil
	}}
}

// advanceLog waits until a node that is stopped, or new, has to catch up: by snapshot, if the log
// is short. With its default interval, Raft may take two minutes to compact it.
func (r *run) advanceLog() action {
	const entries = 8
	var target uint64
	return action{name: "wait for the log to advance", grace: 2 * time.Minute, try: func(ctx context.Context) error {
		leader := r.findLeader()
		if leader == nil {
			return errors.New("there is no leader")
		}
		status, err := r.statusOf(ctx, leader)
		if err != nil {
			return err
		}
		target = cmp.Or(target, status.CommitIndex+entries)
		if status.CommitIndex < target || (r.plan.ShortLog && status.FirstLogIndex < target) {
			return errors.New("the log has not advanced enough")
		}
		return nil
	}}
}
