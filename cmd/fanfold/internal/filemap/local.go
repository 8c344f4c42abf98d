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
	h := &localExecutor{client: client, runner: r, queue: "map/" + user, worker: make(chan error, 1)}
	h.task = sdk.NewTask(fmt.Sprintf("map/%s/%d", user, int(n.key[31])%taskNames), r.item, retry(r.Attempts))
	return h
}

func retry(attempts int) sdk.AnyOption {
	return sdk.Retry(sdk.RetryPolicy{MaxAttempts: attempts, First: time.Second, CrashLimit: 10})
}

// sanitizeRune replaces characters other than ASCII letters, digits, '-' and '.' with '_'.
func sanitizeRune(r rune) rune {
	if 'a' <= r && r <= 'z' || 'A' <= r && r <= 'Z' || '0' <= r && r <= '9' || r == '-' || r == '.' {
		return r
	}
	return '_'
}

func (h *localExecutor) workflow(options ...sdk.EachOption) *sdk.Workflow[[]string, []done] {
	options = append(options, sdk.Queue(h.queue))
	return sdk.NewWorkflow("map", func(all sdk.Ref[[]string]) sdk.Ref[[]done] { return sdk.Each(all, h.task, options...) })
}

func (h *localExecutor) submit(ctx context.Context, id string, list []*input, options []sdk.EachOption) error {
	keys := make([]string, len(list))
	for i, in := range list {
		keys[i] = in.key
	}
	_, err := h.workflow(options...).Submit(ctx, h.client, keys, sdk.JobID(id))
	return err
}

func (h *localExecutor) reopen(_ context.Context, _ string, doc []byte) (keys []string, current bool, err error) {
	err = json.Unmarshal(doc, &keys)
	return keys, true, err
}

func (h *localExecutor) stageInputs(context.Context, string, []*input) error { return nil }

func (h *localExecutor) start(ctx context.Context, _ string) {
	ctx, h.cancel = context.WithCancel(context.WithoutCancel(ctx)) // only stop shuts the worker down
	worker := sdk.NewWorker(h.client, sdk.WorkerConfig{Queues: map[string]int{h.queue: h.runner.Parallel}, DrainTimeout: 2 * killAfter, Prefetch: sdk.NoPrefetch,
		Logger: slog.New(connectionWarnings{slog.Default().Handler()})})
	worker.Register(h.workflow(sdk.StepName("run"), sdk.RunAll()))
	go func() {
		err := worker.Run(ctx)
		if err != nil {
			h.runner.abort(err)
		}
		h.worker <- err
	}()
}

func (h *localExecutor) stop() error {
	if h.cancel == nil {
		return nil
	}
	h.cancel()
	h.cancel = nil
	return <-h.worker
}

func (h *localExecutor) collect(ctx context.Context, id string) error { return h.clean(ctx, id) }

func (h *localExecutor) clean(_ context.Context, id string) error {
	return os.RemoveAll(h.runner.workDir(id))
}
