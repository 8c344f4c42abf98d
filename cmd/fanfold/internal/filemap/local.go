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

// taskNames is how many names of tasks a user of a machine can bring to the cluster, which keeps them for ever. Command lines that
// share one do not run each other's tasks.
const taskNames = 256

// here runs the commands in this process's own worker.
type here struct {
	client *sdk.Client
	runner *runner
	queue  string
	task   *sdk.Task[string, done]

	cancel context.CancelFunc // nil: no worker runs
	worker chan error
}

func newHere(client *sdk.Client, r *runner, n note) *here {
	host, _ := os.Hostname()
	user := fmt.Sprintf("%s-%d", strings.Map(plain, host), os.Getuid())
	h := &here{client: client, runner: r, queue: "map/" + user, worker: make(chan error, 1)}
	h.task = sdk.NewTask(fmt.Sprintf("map/%s/%d", user, int(n.key[31])%taskNames), r.item, retry(r.Attempts))
	return h
}

func retry(attempts int) sdk.AnyOption {
	return sdk.Retry(sdk.RetryPolicy{MaxAttempts: attempts, First: time.Second, CrashLimit: 10})
}

func plain(r rune) rune {
	if 'a' <= r && r <= 'z' || 'A' <= r && r <= 'Z' || '0' <= r && r <= '9' || r == '-' || r == '.' {
		return r
	}
	return '_'
}

func (h *here) workflow(options ...sdk.EachOption) *sdk.Workflow[[]string, []done] {
	options = append(options, sdk.Queue(h.queue))
	return sdk.NewWorkflow("map", func(all sdk.Ref[[]string]) sdk.Ref[[]done] { return sdk.Each(all, h.task, options...) })
}

func (h *here) submit(ctx context.Context, id string, list []*input, options []sdk.EachOption) error {
	keys := make([]string, len(list))
	for i, in := range list {
		keys[i] = in.key
	}
	_, err := h.workflow(options...).Submit(ctx, h.client, keys, sdk.JobID(id))
	return err
}

func (h *here) reopen(_ context.Context, _ string, doc []byte) (keys []string, current bool, err error) {
	err = json.Unmarshal(doc, &keys)
	return keys, true, err
}

func (h *here) restock(context.Context, string, []*input) error { return nil }

func (h *here) start(ctx context.Context, _ string) {
	ctx, h.cancel = context.WithCancel(context.WithoutCancel(ctx)) // it finishes what it has begun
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

func (h *here) stop() error {
	if h.cancel == nil {
		return nil
	}
	h.cancel()
	h.cancel = nil
	return <-h.worker
}

func (h *here) collect(ctx context.Context, id string) error { return h.clean(ctx, id) }

func (h *here) clean(_ context.Context, id string) error { return os.RemoveAll(h.runner.workDir(id)) }
