package sdktest_test

import (
	"context"
	"errors"
	"fmt"
	"os"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/fanfold/fanfold/sdk"
	"github.com/fanfold/fanfold/sdk/sdktest"
)

// ticket is the reply of a counter: whom it has served, and as which of its callers.
type ticket struct {
	For string
	N   int
}

type unwelcomeError struct{ Who string }

func (e *unwelcomeError) Error() string { return e.Who + " is unwelcome" }

func init() { sdk.DeclareErrorType[*unwelcomeError]("unwelcome") }

var draw = sdk.NewRequest[string, ticket]("draw")

// ticketCounter numbers its callers. Some names make its handler misbehave.
func ticketCounter() *sdk.Workflow[int, int] {
	serve := sdk.NewTask("serve", func(ctx context.Context, in sdk.Pair[int, sdk.Received[string]]) (int, error) {
		n, r := in.First, in.Second
		switch r.Value {
		case "mallory":
			return n, draw.Reject(ctx, r, fmt.Errorf("closed: %w", &unwelcomeError{r.Value}))
		case "ignored":
			return n, nil
		case "slow":
			time.Sleep(time.Minute)
		case "fatal":
			time.Sleep(time.Second)
			return 0, sdk.Permanent(errors.New("broken"))
		case "huge":
			return n, draw.Reply(ctx, r, ticket{For: strings.Repeat("x", 300<<10)})
		case "flaky":
			if sdk.Info(ctx).Attempt == 1 {
				return 0, errors.Join(draw.Reply(ctx, r, ticket{For: "a failed attempt"}), errors.New("again"))
			}
		}
		return n + 1, draw.Reply(ctx, r, ticket{r.Value, n + 1})
	})
	always := sdk.NewTask("always", func(context.Context, int) (bool, error) { return true, nil })
	return sdk.NewWorkflow("counter", func(n sdk.Ref[int]) sdk.Ref[int] {
		next := sdk.Then(sdk.Zip(n, sdk.AwaitSignal(n, draw.Signal)), serve)
		sdk.Again(n, sdk.Then(n, always), next)
		return next
	})
}

func TestRequest_ConcurrentCallersThroughAFailover(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		callers := 100
		if os.Getenv("FANFOLD_TEST_SCALE") != "" {
			callers = 1000
		}
		c, counter := sdktest.NewCluster(t, 3), ticketCounter()
		c.StartWorker(sdk.WorkerConfig{}, counter)
		to := sdk.OrStart(counter, 0, sdk.Unique(sdk.UniqueConfig{Key: "one"}))
		numbers := make([]int, callers)
		var answered atomic.Int32
		var all sync.WaitGroup
		c.Leader()
		for i := range callers {
			all.Go(func() {
				if i == callers/2 {
					c.KillLeader() // while requests are on their way
				}
				got, err := draw.Call(t.Context(), c.Client(), to, fmt.Sprint("caller ", i))
				if err != nil || got.For != fmt.Sprint("caller ", i) {
					t.Errorf("caller %d got %+v, %v", i, got, err)
				}
				numbers[i] = got.N
				if int(answered.Add(1)) == callers/2 { // and again while callers wait for their replies
					for _, node := range c.Nodes() {
						_ = c.Restart(node) // only the killed one restarts
					}
					c.KillLeader()
				}
			})
		}
		all.Wait()
		last, err := draw.Call(t.Context(), c.Client(), to, "last")
		if err != nil {
			t.Fatal(err)
		}
		slices.Sort(numbers)
		for i, n := range append(numbers, last.N) {
			if n != i+1 {
				t.Fatalf("ticket %d has the number %d: a request was lost or consumed twice", i+1, n)
			}
		}
	})
}

func TestRequest_Outcomes(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, counter := sdktest.NewCluster(t, 1), ticketCounter()
		codec, err := sdk.NewAESGCM("k", map[string][]byte{"k": make([]byte, 32)})
		if err != nil {
			t.Fatal(err)
		}
		c.ConfigureClients(func(cfg *sdk.ClientConfig) { cfg.Codec = codec })
		c.StartWorker(sdk.WorkerConfig{}, counter)
		to := sdk.OrStart(counter, 0, sdk.Unique(sdk.UniqueConfig{Key: "one"}))
		call := func(ctx context.Context, who string, opts ...sdk.SignalOption) (ticket, error) {
			return draw.Call(ctx, c.Client(), sdk.ToUnique("counter", "one"), who, opts...)
		}
		if _, err := call(t.Context(), "ann"); !errors.Is(err, sdk.ErrNotFound) {
			t.Errorf("without a job: %v", err)
		}
		if got, err := draw.Call(t.Context(), c.Client(), to, "flaky"); err != nil || got != (ticket{"flaky", 1}) {
			t.Errorf("after a failed attempt: %+v, %v", got, err)
		}

		_, err = call(t.Context(), "mallory")
		rejected, _ := errors.AsType[*sdk.RejectedError](err)
		if why, ok := errors.AsType[*unwelcomeError](err); !ok || why.Who != "mallory" || rejected.Message != "closed: mallory is unwelcome" {
			t.Errorf("rejected: %v", err)
		}
		if _, err := call(t.Context(), "ignored"); !errors.Is(err, sdk.ErrNoReply) {
			t.Errorf("ignored: %v", err)
		}
		if err := draw.Send(t.Context(), c.Client(), sdk.ToUnique("counter", "one"), "does not wait"); err != nil {
			t.Error(err)
		}

		impatient, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		if _, err := call(impatient, "slow", sdk.SignalKey("s")); !errors.Is(err, sdk.ErrOutcomeUnknown) || !errors.Is(err, context.DeadlineExceeded) {
			t.Errorf("past the deadline: %v", err)
		}
		if got, err := call(t.Context(), "slow", sdk.SignalKey("s")); err != nil || got != (ticket{"slow", 3}) {
			t.Errorf("with the same key: %+v, %v", got, err)
		}

		var fatal sync.WaitGroup
		fatal.Go(func() {
			if _, err := call(t.Context(), "fatal"); !errors.Is(err, sdk.ErrNoReply) {
				t.Errorf("the job fails while it handles the request: %v", err)
			}
		})
		time.Sleep(500 * time.Millisecond)
		if _, err := call(t.Context(), "behind"); !errors.Is(err, sdk.ErrConflict) || errors.Is(err, sdk.ErrOutcomeUnknown) {
			t.Errorf("the job fails before it: %v", err)
		}
		fatal.Wait()
		if _, err := draw.Call(t.Context(), c.Client(), to, "huge"); !errors.Is(err, sdk.ErrNoReply) {
			t.Errorf("a reply above the limit: %v", err)
		}
	})
}

// Items of a map are normally reported together, without replies.
func TestRequest_AnItemOfAMapReplies(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		type asked = sdk.Received[string]
		spread := sdk.NewTask("spread", func(_ context.Context, r asked) ([]asked, error) { return append(make([]asked, 3000), r), nil })
		answer := sdk.NewTask("answer", func(ctx context.Context, r asked) (int, error) { return 0, draw.Reply(ctx, r, ticket{For: r.Value}) })
		w := sdk.NewWorkflow("items", func(n sdk.Ref[int]) sdk.Ref[[]int] {
			return sdk.Each(sdk.Then(sdk.AwaitSignal(n, draw.Signal), spread), answer)
		})
		c := sdktest.NewCluster(t, 1)
		c.StartWorker(sdk.WorkerConfig{}, w)
		if got, err := draw.Call(t.Context(), c.Client(), sdk.OrStart(w, 0), "ann"); err != nil || got.For != "ann" {
			t.Errorf("got %+v, %v", got, err)
		}
	})
}

func TestWait_AKeyOrdersWorkflowsAndChildJobsThroughAFailover(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		type entry struct {
			Account string `json:"account"`
			N       int
		}
		var mu sync.Mutex
		var order []int
		var busy atomic.Bool
		book := sdk.NewTask("book", func(ctx context.Context, e entry) (int, error) {
			if busy.Swap(true) {
				t.Errorf("entry %d overlaps another", e.N)
			}
			defer busy.Store(false)
			time.Sleep(100 * time.Millisecond)
			if e.N%5 == 0 && sdk.Info(ctx).Attempt == 1 {
				return 0, errors.New("again")
			}
			mu.Lock()
			defer mu.Unlock()
			order = append(order, e.N)
			return e.N, nil
		})
		wrapped := sdk.NewWorkflow("wrapped", func(e sdk.Ref[entry]) sdk.Ref[int] { return sdk.Then(e, book) })
		parent := sdk.NewWorkflow("parent", func(e sdk.Ref[entry]) sdk.Ref[int] {
			return sdk.ThenJob(e, wrapped, sdk.LockBy("accounts", "/account"))
		})
		c := sdktest.NewCluster(t, 3)
		c.StartWorker(sdk.WorkerConfig{}, parent)
		lock := sdk.Unique(sdk.UniqueConfig{Key: "ann", OnConflict: sdk.Wait, SharedScope: "accounts"})
		var jobs []*sdk.Job[int]
		for n := range 30 {
			unit, opts := []sdk.Submittable[entry, int]{book, wrapped, parent}[n%3], []sdk.SubmitOption{lock}
			if n%3 == 2 {
				opts = nil
			}
			job, err := unit.Submit(t.Context(), c.Client(), entry{"ann", n}, opts...)
			if err != nil {
				t.Fatal(err)
			}
			jobs = append(jobs, job)
		}
		for n, job := range jobs {
			if n == 12 {
				c.KillLeader()
			}
			if got, err := job.Await(t.Context()); err != nil || got != n {
				t.Fatalf("job %d: %d, %v", n, got, err)
			}
		}
		if len(order) != len(jobs) || !slices.IsSorted(order) {
			t.Errorf("the entries were booked in the order %v", order)
		}
		_, err := submitOrFail(t, c, parent, entry{"ann", 99}, lock).Await(t.Context())
		if err == nil || !strings.Contains(err.Error(), "would wait forever") {
			t.Errorf("a child with its parent's key: %v", err)
		}
	})
}
