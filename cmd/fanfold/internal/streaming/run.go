package streaming

import (
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"os"
	"os/signal"
	"sync"
	"syscall"
	"time"

	"github.com/fanfold/fanfold/cmd/fanfold/internal/exit"
	"github.com/fanfold/fanfold/cmd/fanfold/internal/output"
	"github.com/fanfold/fanfold/cmd/fanfold/internal/progress"
	"github.com/fanfold/fanfold/sdk"
	"github.com/fanfold/fanfold/sdk/data"
)

// Config holds the arguments and flags of one `fanfold mapreduce` command line.
type Config struct {
	Spec       Spec
	Inputs     []string // file patterns
	Output     string   // directory or bucket; "" writes to Out
	Files      []string // files that the commands need
	SplitBytes int64    // 0 derives it from the input size
	SkipLines  int      // lines to skip at the start of each file
	Parallel   int      // concurrent tasks; ignored if Remote is set
	Attempts   int
	Fresh      bool // do not resume
	// Remote runs the commands on the workers that serve RemoteQueue instead of in this process.
	Remote      bool
	RemoteQueue string
	Out, Err    io.Writer
	// Cluster is the address of the cluster that runs the job. If it is "", Connect starts an
	// embedded node with its data in dir.
	Cluster string
	Connect func(ctx context.Context, dir string) (client *sdk.Client, stop func() error, err error)
	// Submitted, if set, is called with the ID of a new job.
	Submitted func(id string)
}

// localQueue is the queue for jobs whose commands run in the submitting process. Each job is pinned
// to its own ID as a worker version, so that no other process receives its tasks.
const localQueue = "mapreduce"

// session is one run of a command line.
type session struct {
	Config
	state    state
	client   *sdk.Client
	display  *progress.Display
	runner   runner
	workflow *sdk.Workflow[data.Source[string], table]
	job      string
}

// Run runs the job, or resumes an earlier job of the same command line, and writes its result.
func Run(ctx context.Context, c Config) (err error) {
	if err := c.check(ctx); err != nil {
		return err
	}
	fingerprint, err := c.fingerprint(ctx)
	if err != nil {
		return err
	}
	s := &session{Config: c, display: progress.New(output.Behind(c.Err))}
	s.runner = runner{env: os.Environ(), showLine: s.display.Note, running: new(sync.WaitGroup)}
	if s.state, err = c.openState(); err != nil {
		return err
	}
	// Keep the data store beside the embedded node, so that both are deleted together.
	if c.Cluster == "" && os.Getenv(data.AddressVariable) == "" {
		if err := os.Setenv(data.AddressVariable, s.state.path("store")); err != nil {
			return err
		}
	}
	client, stop, err := c.Connect(ctx, s.state.path("node"))
	if err != nil {
		return err
	}
	s.client = client
	err = s.run(ctx, fingerprint)
	if ctx.Err() != nil && err != nil {
		fmt.Fprintln(c.Err, "stopped; run the same command line to resume")
	}
	if err = errors.Join(err, stop()); err != nil {
		return err
	}
	return errors.Join(s.removeFiles(ctx, s.job), os.RemoveAll(string(s.state)))
}

func (s *session) run(ctx context.Context, fingerprint string) error {
	queue := localQueue
	if s.Remote {
		queue = s.RemoteQueue
	}
	s.workflow = newWorkflow(queue, s.Attempts, s.pipeline)
	resumed, err := s.resume(ctx, fingerprint)
	if err == nil && !resumed {
		err = s.submit(ctx, fingerprint)
	}
	if err != nil {
		return err
	}
	if s.Remote {
		err = s.follow(ctx)
	} else {
		err = s.work(ctx)
	}
	if err != nil {
		return err
	}
	result, err := s.workflow.Attach(s.client, s.job).Await(ctx)
	if err != nil {
		return err
	}
	return s.deliver(ctx, result)
}

// pipeline returns the pipeline of this command line, and rejects tasks of other jobs. It never
// takes commands from the job, because other users may submit jobs to the queue.
func (s *session) pipeline(ctx context.Context) (data.Pipeline, error) {
	if sdk.Info(ctx).Job != s.job {
		return data.Pipeline{}, sdk.Permanent(errors.New("this worker runs only the job of its own `fanfold mapreduce`"))
	}
	return s.Spec.pipeline(&s.runner), nil
}

// resume continues the job of an earlier run and returns true, or discards the job if its results
// are out of date.
func (s *session) resume(ctx context.Context, fingerprint string) (bool, error) {
	id, planned, err := s.state.job()
	if id == "" {
		return false, err
	}
	status, err := s.client.Status(ctx, id)
	if errors.Is(err, sdk.ErrNotFound) {
		return false, s.removeFiles(ctx, id)
	} else if err != nil {
		return false, err
	}
	state := sdk.State(status.GetState())
	switch {
	case s.Fresh, state == sdk.Canceled:
	case planned != fingerprint:
		fmt.Fprintln(s.Err, "an input or script has changed since the last run: starting over")
	case state == sdk.Failure:
		s.job = id
		fmt.Fprintf(s.Err, "retrying the failed tasks of job %s\n", id)
		return true, s.client.Retry(ctx, id)
	default:
		s.job = id
		fmt.Fprintf(s.Err, "resuming job %s\n", id)
		return true, nil
	}
	if !state.Ended() {
		if err := s.client.Cancel(ctx, id, "its command line has started over"); err != nil && !errors.Is(err, sdk.ErrConflict) {
			return false, err
		}
	}
	return false, s.removeFiles(ctx, id)
}

// removeFiles deletes the files of a job on an embedded node. In a cluster, the workers delete
// them.
func (s *session) removeFiles(ctx context.Context, job string) error {
	if s.Cluster != "" {
		return nil
	}
	address, err := data.Address()
	if err != nil {
		return err
	}
	store, err := data.Open(address)
	if err != nil {
		return err
	}
	return store.Remove(ctx, "jobs/"+job+"/")
}

func (s *session) submit(ctx context.Context, fingerprint string) error {
	s.job = sdk.NewJobID()
	if err := s.state.setJob(ctx, s.job, fingerprint); err != nil {
		return fmt.Errorf("save the job ID for resuming: %w", err)
	}
	source := data.Source[string]{SplitBytes: s.SplitBytes}
	for _, pattern := range s.Inputs {
		source = source.And(data.Lines(pattern))
	}
	if s.SkipLines > 0 {
		source = source.With(data.ReadOptions{SkipLines: s.SkipLines})
	}
	place := sdk.OnVersion(s.job)
	if s.Remote {
		if err := ship(ctx, s.Spec.Store, s.job, s.Files); err != nil {
			return err
		}
		place = sdk.Header(specHeader, s.Spec.encode())
	}
	if _, err := s.workflow.Submit(ctx, s.client, source, sdk.JobID(s.job), place); err != nil {
		return err
	}
	if s.Submitted != nil {
		s.Submitted(s.job)
	}
	return nil
}

// work follows the job while a worker in this process runs its tasks.
func (s *session) work(ctx context.Context) error {
	config := sdk.WorkerConfig{Queues: map[string]int{localQueue: s.Parallel}, Version: s.job, Prefetch: sdk.NoPrefetch,
		DrainTimeout: time.Second, Logger: slog.New(slog.DiscardHandler)}
	if s.Cluster == "" {
		config.LeaseTTL = 5 * time.Second // a resumed run waits this long for the tasks of a killed one
	}
	worker := sdk.NewWorker(s.client, config)
	worker.Register(s.workflow)
	following, fail := context.WithCancelCause(ctx)
	working, stop := context.WithCancel(ctx)
	stopped := make(chan error, 1)
	go func() {
		err := worker.Run(working)
		fail(err)
		stopped <- err
	}()
	err := s.follow(following)
	stop()
	if workErr := <-stopped; workErr != nil && err != nil && ctx.Err() == nil {
		err = workErr
	}
	s.runner.running.Wait()
	return err
}

// failure is the error for a job that has ended without success.
func failure(job *sdk.JobStatus) error {
	if sdk.State(job.GetState()) == sdk.Canceled {
		return exit.With(exit.JobCanceled, "", fmt.Errorf("job %s was canceled: %s", job.GetId(), job.GetCancelReason()))
	}
	return exit.With(exit.JobFailed, "fix the cause and run the same command line to resume, or add --fresh to start over",
		fmt.Errorf("%s failed: %s", job.GetError().GetStep(), job.GetError().GetMessage()))
}

// deliver writes the result and the counters. If that fails, the next run writes all of it again.
func (s *session) deliver(ctx context.Context, result table) (err error) {
	if s.Output != "" {
		_, err = result.Write(ctx, s.Output, data.AsLines)
	} else {
		// A reader such as head may close the pipe early. Catch SIGPIPE, because the job is
		// complete and must still be cleaned up.
		signal.Notify(make(chan os.Signal, 1), syscall.SIGPIPE)
		if err = result.Print(ctx, output.PlainOnTerminal(s.Out), data.AsLines, -1); errors.Is(err, syscall.EPIPE) {
			return nil
		}
	}
	if err != nil && ctx.Err() == nil {
		return exit.With(exit.Failure, "run the same command line to write the result again, or add --fresh to start over", err)
	} else if err != nil {
		return context.Cause(ctx)
	}
	c := result.Counters
	fmt.Fprintf(s.Err, "files read: %d (%s); lines read: %d, emitted: %d, written: %d (%s)\n", c.FilesRead, output.Bytes(c.BytesRead),
		c.RecordsRead, c.RecordsEmitted, c.RecordsWritten, output.Bytes(c.BytesWritten))
	for _, counter := range c.List() {
		if counter.User {
			fmt.Fprintf(s.Err, "counter %s: %d\n", output.OneLine(counter.Name), counter.Value)
		}
	}
	return nil
}
