package filemap

import (
	"context"
	"encoding/json"
	"fmt"
	"log/slog"
	"os"
	"strings"
	"time"

	"github.com/fanfold/fanfold/sdk"
)

// taskNames limits how many task names one user on one machine can create, because the cluster
// keeps task names forever. Command lines that share a name still do not run each other's tasks;
// see runner.item.
const taskNames = 256

// localExecutor runs the commands on a worker in this process.
type localExecutor struct {
	client *sdk.Client
	runner *runner
	queue  string
	task   *sdk.Task[string, done]

	cancel context.CancelFunc // stops the worker; nil if none is running
	worker chan error
}

func newLocalExecutor(client *sdk.Client, r *runner, n note) *localExecutor {
	host, _ := os.Hostname()
	user := fmt.Sprintf("%s-%d", strings.Map(sanitizeRune, host), os.Getuid())
	e := &localExecutor{client: client, runner: r, queue: "map/" + user, worker: make(chan error, 1)}
	e.task = sdk.NewTask(fmt.Sprintf("map/%s/%d", user, int(n.key[31])%taskNames), r.item, retry(r.Attempts))
	return e
}

func retry(attempts int) sdk.AnyOption {
	return sdk.Retry(sdk.RetryPolicy{MaxAttempts: attempts, First: time.Second, CrashLimit: 10})
}

// sanitizeRune replaces characters other than ASCII letters, digits, '-' and '.' with '_'.
func sanitizeRune(r rune) rune {
	if ('a' <= r && r <= 'z') || ('A' <= r && r <= 'Z') || ('0' <= r && r <= '9') || r == '-' || r == '.' {
		return r
	}
	return '_'
}

func (e *localExecutor) workflow(options ...sdk.EachOption) *sdk.Workflow[[]string, []done] {
	options = append(options, sdk.Queue(e.queue))
	return sdk.NewWorkflow("map", func(all sdk.Ref[[]string]) sdk.Ref[[]done] { return sdk.Each(all, e.task, options...) })
}

func (e *localExecutor) submit(ctx context.Context, id string, list []*input, options []sdk.EachOption) error {
	keys := make([]string, len(list))
	for i, in := range list {
		keys[i] = in.key
	}
	_, err := e.workflow(options...).Submit(ctx, e.client, keys, sdk.JobID(id))
	return err
}

func (e *localExecutor) reopen(_ context.Context, _ string, doc []byte) (keys []string, current bool, err error) {
	err = json.Unmarshal(doc, &keys)
	return keys, true, err
}

func (e *localExecutor) stageInputs(context.Context, string, []*input) error { return nil }

func (e *localExecutor) start(ctx context.Context, _ string) {
	ctx, e.cancel = context.WithCancel(context.WithoutCancel(ctx)) // only stop shuts the worker down
	worker := sdk.NewWorker(e.client, sdk.WorkerConfig{
		Queues:       map[string]int{e.queue: e.runner.Parallel},
		DrainTimeout: 2 * killAfter,
		Prefetch:     e.prefetch(),
		Logger:       slog.New(connectionWarnings{slog.Default().Handler()}),
	})
	worker.Register(e.workflow(sdk.StepName("run"), sdk.RunAll()))
	go func() {
		err := worker.Run(ctx)
		if err != nil {
			e.runner.abort(err)
		}
		e.worker <- err
	}()
}

// prefetch keeps a slot from idling while the outcome of its short command is committed. A
// prefetched command may be overtaken, or start after enough have succeeded. So a run does without
// if it is sequential, or may end early.
func (e *localExecutor) prefetch() int {
	if r := e.runner; r.Parallel > 1 && r.Need == (Amount{}) && r.Halt.On == "" {
		return r.Parallel
	}
	return sdk.NoPrefetch
}

func (e *localExecutor) stop() error {
	if e.cancel == nil {
		return nil
	}
	e.cancel()
	e.cancel = nil
	return <-e.worker
}

func (e *localExecutor) collect(ctx context.Context, id string) error { return e.clean(ctx, id) }

func (e *localExecutor) clean(_ context.Context, id string) error {
	return os.RemoveAll(e.runner.workDir(id))
}

// connectionWarnings is a log handler that passes only a worker's warnings and errors. It drops
// those about tasks, because the runner reports failed commands itself.
type connectionWarnings struct{ slog.Handler }

func (h connectionWarnings) Enabled(ctx context.Context, level slog.Level) bool {
	return level >= slog.LevelWarn && h.Handler.Enabled(ctx, level)
}

func (h connectionWarnings) Handle(ctx context.Context, r slog.Record) error {
	aboutTask := false
	r.Attrs(func(a slog.Attr) bool {
		aboutTask = a.Key == "task"
		return !aboutTask
	})
	if aboutTask {
		return nil
	}
	return h.Handler.Handle(ctx, r)
}

func (h connectionWarnings) WithAttrs(attrs []slog.Attr) slog.Handler {
	return connectionWarnings{h.Handler.WithAttrs(attrs)}
}
