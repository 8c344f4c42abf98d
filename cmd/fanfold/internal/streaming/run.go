package streaming

import (
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"log/slog"
	"math"
	"os"
	"os/signal"
	"strings"
	"sync"
	"syscall"
	"time"

	"github.com/fanfold/fanfold/cmd/fanfold/internal/exit"
	"github.com/fanfold/fanfold/cmd/fanfold/internal/output"
	"github.com/fanfold/fanfold/cmd/fanfold/internal/progress"
	"github.com/fanfold/fanfold/cmd/fanfold/internal/resume"
	"github.com/fanfold/fanfold/sdk"
	"github.com/fanfold/fanfold/sdk/api/mapreduce"
	"github.com/fanfold/fanfold/sdk/data"
)

// Config holds the arguments and flags of one `fanfold mapreduce` command line.
type Config struct {
	Spec       Spec
	Inputs     []string // file patterns
	Output     string   // directory or bucket; "" writes to Out
	Compress   string   // "gzip", "zstd" or ""
	Files      []string // files and directories that the commands need
	SplitBytes int64    // 0 derives it from the input size
	SkipLines  int      // lines to skip at the start of each file
	Parallel   int      // concurrent tasks; ignored if Remote is set
	Attempts   int
	CopySlow   bool // speculative execution: run slow tasks twice
	Fresh      bool // do not resume
	AllowEmpty bool // a result without lines may replace one that has some
	Strict     bool // fail if a remote command may lack a file or variable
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
// to the ID of its origin as a worker version, so that no other process receives its tasks.
const localQueue = "mapreduce"

// session is one run of a command line.
type session struct {
	Config
	dependencies
	files    shipment // with Remote
	state    *state
	client   *sdk.Client
	display  *progress.Display
	runner   runner
	workflow *sdk.Workflow[data.Source[string], table]

	mu         sync.Mutex // guards checkpoint.Outputs, warnings and waitNoted while the job runs
	checkpoint checkpoint
	warnings   []string
	waitNoted  time.Time
}

// Run runs the job, or resumes an earlier job of the same command line, and writes its result.
func Run(ctx context.Context, c Config) (err error) {
	if err := c.check(ctx); err != nil {
		return err
	}
	s := &session{Config: c, dependencies: c.watch(), display: progress.New(output.Behind(c.Err))}
	if err := s.prepare(ctx); err != nil {
		return err
	}
	if s.state, err = c.openState(); err != nil {
		return err
	}
	defer func() { err = errors.Join(err, s.state.close(err == nil)) }()
	s.runner = runner{env: os.Environ(), showLine: s.display.Note, warn: s.warnOnce, running: new(sync.WaitGroup)}
	s.runner.ended = func() error { return s.observe(false) }
	// Keep the data store beside the embedded node, so that both are deleted together.
	if c.Cluster == "" && s.checkpoint.Store == "" {
		if err := os.Setenv(data.AddressVariable, s.state.path("store")); err != nil {
			return err
		}
	}
	client, stop, err := c.Connect(ctx, s.state.path("node"))
	if err != nil {
		return err
	}
	s.client = client
	err = s.run(ctx)
	if ctx.Err() != nil && err != nil {
		fmt.Fprintln(c.Err, "stopped; run the same command line to resume")
	}
	if err = errors.Join(err, stop()); err != nil {
		return err
	}
	return s.removeFiles(ctx, s.checkpoint)
}

// prepare records the present versions in the checkpoint, and selects the files to ship.
func (s *session) prepare(ctx context.Context) (err error) {
	s.checkpoint = checkpoint{Store: os.Getenv(data.AddressVariable), Map: s.mapping.Start, Reducer: s.Spec.Reducer, Reduce: s.reducing.Start}
	if s.checkpoint.Inputs, err = s.inputVersion(ctx); err != nil {
		return err
	}
	for _, problem := range s.all.Names.CheckScripts() {
		fmt.Fprintln(s.Err, "warning:", problem)
	}
	if s.CopySlow && s.Spec.Partitions <= 1 {
		fmt.Fprintln(s.Err, "warning: --copy-slow cannot tell that the only reducer is slow: add --partitions")
	}
	if s.Remote {
		s.files, err = s.selectFiles(s.all)
		parts := append(s.files.names(), s.Spec.encode())
		if s.Strict {
			parts = append(parts, "strict")
		}
		s.checkpoint.Remote = resume.KeyOf(parts...).Name()
		s.Spec.Lenient = !s.Strict && len(s.Spec.Variables) > 0 // not in the key, so that a job of release 0.4 resumes
	}
	return err
}

func (s *session) run(ctx context.Context) error {
	queue := localQueue
	if s.Remote {
		queue = s.RemoteQueue
	}
	s.workflow = newWorkflow(queue, s.Attempts, s.CopySlow, s.pipeline)
	since := time.Now() // the log of a resumed job also has the errors that the user has fixed
	resumed, err := s.resume(ctx)
	if err == nil && !resumed {
		since, err = time.Time{}, s.submit(ctx, hashedAtOnce)
	}
	if err != nil {
		return err
	}
	if s.Remote {
		err = s.runRemote(ctx, since)
	} else {
		err = s.work(ctx)
	}
	if err != nil {
		return err
	}
	result, err := s.workflow.Attach(s.client, s.checkpoint.Job).Await(ctx)
	if err != nil {
		return err
	}
	return s.deliver(ctx, result)
}

// pipeline returns the pipeline of this command line, and rejects tasks of other jobs. It never
// takes commands from the job, because other users may submit jobs to the queue.
func (s *session) pipeline(ctx context.Context) (data.Pipeline, error) {
	if sdk.Info(ctx).Job != s.checkpoint.Job {
		return data.Pipeline{}, sdk.Permanent(errors.New("this worker runs only the job of its own `fanfold mapreduce`"))
	}
	return s.Spec.pipeline(&s.runner), nil
}

// submit starts a new job. hashLimit is that of data.Source.Listed, for remote workers.
func (s *session) submit(ctx context.Context, hashLimit int64) error {
	job := sdk.NewJobID()
	s.checkpoint.Job, s.checkpoint.Origin, s.checkpoint.Outputs = job, job, resume.Outputs{}
	s.checkpoint.CopySlow = s.CopySlow
	if err := s.state.save(s.checkpoint); err != nil {
		return err
	}
	source := data.Source[string]{SplitBytes: s.SplitBytes}
	for _, pattern := range s.Inputs {
		source = source.And(data.Lines(pattern))
	}
	if s.SkipLines > 0 {
		source = source.With(data.ReadOptions{SkipLines: s.SkipLines})
	}
	place := sdk.OnVersion(job)
	if s.Remote {
		var err error
		if source, err = source.Listed(ctx, hashLimit); err != nil {
			return accessError(ctx, err)
		}
		if err := s.ship(ctx, job); err != nil {
			return err
		}
		place = sdk.Header(s.Spec.header(), s.Spec.encode())
	}
	options := []sdk.SubmitOption{sdk.JobID(job), place}
	if s.CopySlow {
		options = append(options, sdk.Header(copySlowHeader, "true"))
	}
	if _, err := s.workflow.Submit(ctx, s.client, source, options...); err != nil {
		return err
	}
	if s.Submitted != nil {
		s.Submitted(job)
	}
	return nil
}

// A worker needs the hash of an input whose copy has another modification time. Hashing a large
// input first would delay every job, so that is left until a worker has reported such a copy.
const hashedAtOnce = 64 << 20

// runRemote follows the job, and replaces it once if a worker needs hashes that it lacks.
func (s *session) runRemote(ctx context.Context, since time.Time) error {
	failed := s.followRemote(ctx, since)
	if failed == nil || !strings.Contains(failed.Error(), mapreduce.UnverifiedCopy) {
		return failed
	}
	if now, err := s.inputVersion(ctx); err != nil || now != s.checkpoint.Inputs {
		return failed // it is not a copy: the input has changed during the job
	}
	fmt.Fprintln(s.Err, "a worker's copy of an input has another modification time: starting over to compare the contents")
	if err := s.submit(ctx, math.MaxInt64); err != nil {
		return err
	}
	return s.followRemote(ctx, time.Time{})
}

// followRemote follows the job, and shows the standard error of its commands.
func (s *session) followRemote(ctx context.Context, since time.Time) error {
	showing, stop := context.WithCancel(ctx)
	defer stop()
	var shown sync.WaitGroup
	shown.Go(func() { s.showRemoteErrors(showing, since) })
	err := s.follow(ctx)
	defer time.AfterFunc(killAfter, stop).Stop() // the log ends with the job, unless following that failed
	shown.Wait()
	return err
}

// work follows the job while a worker in this process runs its tasks.
func (s *session) work(ctx context.Context) error {
	config := sdk.WorkerConfig{Queues: map[string]int{localQueue: s.Parallel}, Version: s.checkpoint.Origin, Prefetch: sdk.NoPrefetch,
		DrainTimeout: time.Second, Logger: slog.New(waitHandler{s})}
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
	// The results are valid even if a script has changed since the last process ended.
	if s.observe(true) == nil {
		if warning := s.all.Doubtful(s.checkpoint.Outputs); warning != "" {
			fmt.Fprintln(s.Err, warning)
		}
	}
	return err
}

// failure is the error for a job that has ended without success.
func failure(job *sdk.JobStatus) error {
	if sdk.StateOf(job) == sdk.Canceled {
		return exit.With(exit.JobCanceled, "", fmt.Errorf("job %s was canceled: %s", job.GetId(), job.GetCancelReason()))
	}
	return exit.With(exit.JobFailed, "fix the cause and run the same command line to resume, or add --fresh to start over",
		fmt.Errorf("%s failed: %s", job.GetError().GetStep(), output.OneLine(job.GetError().GetMessage())))
}

// deliver writes the result and the counters. If that fails, the next run writes all of it again.
func (s *session) deliver(ctx context.Context, result table) (err error) {
	if s.Output != "" {
		err = s.writeOutput(ctx, result)
	} else {
		// A reader such as head may close the pipe early. Catch SIGPIPE, because the job is
		// complete and must still be cleaned up.
		signal.Notify(make(chan os.Signal, 1), syscall.SIGPIPE)
		if err = result.Print(ctx, output.PlainOnTerminal(s.Out), data.AsLines, -1); errors.Is(err, syscall.EPIPE) {
			return nil
		}
	}
	if errors.Is(err, errTakenOver) {
		return exit.With(exit.Failure, "run the command again only if its result should replace that export", err)
	} else if errors.Is(err, fs.ErrNotExist) && s.Remote {
		return exit.With(exit.Failure, unsharedAdvice, errors.Join(err, s.forget()))
	} else if err != nil && ctx.Err() == nil {
		return exit.With(exit.Failure, "run the same command line to write the result again, or add --fresh to start over", err)
	} else if err != nil {
		return context.Cause(ctx)
	}
	c := result.Counters
	fmt.Fprintf(s.Err, "files read: %d (%s); lines read: %d, emitted: %d, written: %d (%s)\n", c.FilesRead, output.Bytes(c.BytesRead),
		c.RecordsRead, c.RecordsEmitted, c.RecordsWritten, output.Bytes(c.BytesWritten))
	for _, notice := range c.Notices() {
		fmt.Fprintf(s.Err, "%s: %d\n", notice.Name, notice.Value)
	}
	for _, counter := range c.List() {
		if counter.User {
			fmt.Fprintf(s.Err, "counter %s: %d\n", output.OneLine(counter.Name), counter.Value)
		}
	}
	return nil
}
