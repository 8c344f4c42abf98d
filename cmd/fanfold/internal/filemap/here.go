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
	client   *sdk.Client
	runner   *runner
	queue    string
	parallel int
	task     *sdk.Task[string, done]
	workflow *sdk.Workflow[[]string, []done]

	cancel context.CancelFunc // nil: no worker runs
	worker chan error
}

func newHere(client *sdk.Client, r *runner, n note, c Config) *here {
	host, _ := os.Hostname()
	user := fmt.Sprintf("%s-%d", strings.Map(plain, host), os.Getuid())
	h := &here{client: client, runner: r, queue: "map/" + user, parallel: c.Parallel, worker: make(chan error, 1)}
	h.task = sdk.NewTask(fmt.Sprintf("map/%s/%d", user, int(n.key[31])%taskNames), r.item, retry(c))
	options := []sdk.EachOption{sdk.StepName("run"), sdk.RunAll(), sdk.Queue(h.queue)}
	if c.CopySlow {
		options = append(options, sdk.CopySlow())
	}
	if c.Need != nil {
		options = append(options, c.Need)
	}
	h.workflow = sdk.NewWorkflow("map", func(all sdk.Ref[[]string]) sdk.Ref[[]done] { return sdk.Each(all, h.task, options...) })
	return h
}

func retry(c Config) sdk.AnyOption {
	return sdk.Retry(sdk.RetryPolicy{MaxAttempts: c.Attempts, First: time.Second, CrashLimit: 10})
}

func plain(r rune) rune {
	if 'a' <= r && r <= 'z' || 'A' <= r && r <= 'Z' || '0' <= r && r <= '9' || r == '-' || r == '.' {
		return r
	}
	return '_'
}

func (h *here) submit(ctx context.Context, id string, names []string) error {
	_, err := h.workflow.Submit(ctx, h.client, names, sdk.JobID(id))
	return err
}

func (h *here) inputs(doc []byte) (names []string, err error) {
	err = json.Unmarshal(doc, &names)
	return names, err
}

func (h *here) work(ctx context.Context, _ string) {
	if h.cancel != nil {
		return
	}
	ctx, h.cancel = context.WithCancel(context.WithoutCancel(ctx)) // it finishes what it has begun
	worker := sdk.NewWorker(h.client, sdk.WorkerConfig{Queues: map[string]int{h.queue: h.parallel}, DrainTimeout: 2 * killAfter, Prefetch: sdk.NoPrefetch,
		Logger: slog.New(connectionWarnings{slog.Default().Handler()})})
	worker.Register(h.workflow)
	go func() { h.worker <- worker.Run(ctx) }()
}

func (h *here) ended() chan error { return h.worker }

func (h *here) stop() error {
	if h.cancel == nil {
		return nil
	}
	h.cancel()
	h.cancel = nil
	return <-h.worker
}

func (h *here) finish(_ context.Context, id string, _ []string, _ uint64, _ bool) ([]string, error) {
	if h.runner.in.output == "" {
		return nil, nil
	}
	return nil, os.RemoveAll(h.runner.in.unfinished(id))
}

func (h *here) again(context.Context, string, []string) error { return nil }
func (h *here) settled(string, []string) bool                 { return true }
