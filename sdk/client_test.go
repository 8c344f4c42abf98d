package sdk_test

import (
	"context"
	"errors"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"connectrpc.com/connect"

	"github.com/fanfold/fanfold/sdk"
	apiv1 "github.com/fanfold/fanfold/sdk/api/v1"
	"github.com/fanfold/fanfold/sdk/api/v1/apiv1connect"
	"github.com/fanfold/fanfold/sdk/sdktest/pipenet"
)

// accept responds that all jobs were created.
func accept(jobs []*apiv1.Job) []*apiv1.SubmitResult {
	var results []*apiv1.SubmitResult
	for _, j := range jobs {
		results = append(results, &apiv1.SubmitResult{Id: j.Id})
	}
	return results
}

// gatedNode returns a client of a node that responds to submissions once gate is closed, and the
// number of jobs in each request that it has received.
func gatedNode(t *testing.T) (c *sdk.Client, gate chan struct{}, messages func() []int) {
	n := pipenet.New()
	var mu sync.Mutex
	var sizes []int
	gate = make(chan struct{})
	serve(t, n, "a:1", &scripted{submit: func(_ context.Context, jobs []*apiv1.Job) ([]*apiv1.SubmitResult, error) {
		mu.Lock()
		sizes = append(sizes, len(jobs))
		mu.Unlock()
		<-gate
		return accept(jobs), nil
	}})
	return dial(t, n, "a:1"), gate, func() []int {
		mu.Lock()
		defer mu.Unlock()
		return slices.Clone(sizes)
	}
}

// slow takes a while to be encoded.
type slow struct{}

func (slow) MarshalJSON() ([]byte, error) {
	time.Sleep(200 * time.Millisecond)
	return []byte("1"), nil
}

// The cases are the different ways of getting no response.
func TestCall_EndsAtTheDeadline(t *testing.T) {
	hang := func(ctx context.Context, _ []*apiv1.Job) ([]*apiv1.SubmitResult, error) {
		<-ctx.Done()
		return nil, ctx.Err()
	}
	refuse := func(code string) func(context.Context, []*apiv1.Job) ([]*apiv1.SubmitResult, error) {
		return func(context.Context, []*apiv1.Job) ([]*apiv1.SubmitResult, error) {
			return nil, refusal(connect.CodeUnavailable, &apiv1.ErrorInfo{Code: code})
		}
	}
	cases := []struct {
		name   string
		submit func(context.Context, []*apiv1.Job) ([]*apiv1.SubmitResult, error)
		want   error
		limit  time.Duration // 0: the default
	}{
		{"nobody listens", nil, sdk.ErrNoLeader, time.Minute},
		{"no leader", refuse("NO_LEADER"), sdk.ErrNoLeader, time.Minute},
		{"overloaded", refuse("OVERLOADED"), sdk.ErrOverloaded, time.Minute},
		{"no answer", hang, sdk.ErrOutcomeUnknown, 12 * time.Second},
		{"unknown", refuse("OUTCOME_UNKNOWN"), sdk.ErrOutcomeUnknown, time.Second},
	}
	for _, c := range cases {
		t.Run(c.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				n := pipenet.New()
				if c.submit != nil {
					serve(t, n, "a:1", &scripted{submit: c.submit})
				}
				ctx, limit := t.Context(), 30*time.Second
				if c.limit > 0 {
					ctx, limit = within(t, c.limit), c.limit
				}
				start := time.Now()
				_, err := tInc.Submit(ctx, dial(t, n, "a:1"), 1)
				if !errors.Is(err, c.want) || !errors.Is(err, context.DeadlineExceeded) || errors.Is(err, context.Canceled) {
					t.Errorf("error %v, want %v", err, c.want)
				}
				if d := time.Since(start); d != limit {
					t.Errorf("the call took %v, want %v", d, limit)
				}
			})
		})
	}
}

func TestClose_EndsCallsInFlight(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := pipenet.New()
		hang := func(ctx context.Context) { <-ctx.Done() }
		serve(t, n, "a:1", &scripted{
			submit: func(ctx context.Context, _ []*apiv1.Job) ([]*apiv1.SubmitResult, error) {
				hang(ctx)
				return nil, ctx.Err()
			},
			await: neverTell,
		})
		c := dial(t, n, "a:1")
		errs := make(chan error, 2)
		go func() { _, err := tInc.Submit(t.Context(), c, 1); errs <- err }()
		go func() { _, err := tInc.Attach(c, sdk.NewJobID()).Await(t.Context()); errs <- err }()
		synctest.Wait()
		c.Close()
		for range 2 {
			if err := <-errs; !errors.Is(err, sdk.ErrClosed) {
				t.Errorf("error %v", err)
			}
		}
		for range 1000 { // repeated, because a call that slips through only sometimes succeeds
			if _, err := c.Status(t.Context(), "x"); !errors.Is(err, sdk.ErrClosed) {
				t.Fatalf("call after Close: %v", err)
			}
		}
	})
}

// neverTell reads the stream without responding until the client disconnects.
func neverTell(_ context.Context, s *awaitStream) (err error) {
	for err == nil {
		_, err = s.Receive()
	}
	return err
}

// The response to the first try was lost, so the second finds the job running.
func TestRetry_SecondTryOfARetryThatWorked(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := pipenet.New()
		tries := 0
		serve(t, n, "a:1", &scripted{call: func(string, any) (any, error) {
			tries++
			if tries == 1 {
				return nil, refusal(connect.CodeUnavailable, &apiv1.ErrorInfo{Code: "OUTCOME_UNKNOWN"})
			}
			return nil, refusal(connect.CodeFailedPrecondition, &apiv1.ErrorInfo{Code: "NOT_ENDED"})
		}})
		c := dial(t, n, "a:1")
		if err := c.Retry(t.Context(), "x"); err != nil {
			t.Errorf("error %v", err)
		}
		if err := c.Retry(t.Context(), "x"); !errors.Is(err, sdk.ErrNotEnded) {
			t.Errorf("a first try: error %v", err)
		}
	})
}

// A rejection counts as success only after a try with an unknown outcome.
func TestChange_ARefusalAfterOneThatWasCertainIsTold(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := pipenet.New()
		var answers []string
		serve(t, n, "a:1", &scripted{call: func(string, any) (any, error) {
			code := answers[0]
			answers = answers[1:]
			return nil, refusal(connect.CodeUnavailable, &apiv1.ErrorInfo{Code: code})
		}})
		c := dial(t, n, "a:1")
		for _, x := range []struct {
			answers []string
			kind    error // nil means success
		}{
			{[]string{"NO_LEADER", "NOT_ENDED"}, sdk.ErrNotEnded},
			{[]string{"OVERLOADED", "NOT_LEADER", "NOT_ENDED"}, sdk.ErrNotEnded},
			{[]string{"NO_LEADER", "OUTCOME_UNKNOWN", "NOT_ENDED"}, nil},
			{[]string{"OUTCOME_UNKNOWN", "NO_LEADER", "NOT_ENDED"}, nil},
			{[]string{"OUTCOME_UNKNOWN", "INVALID"}, sdk.ErrInvalid},
		} {
			answers = x.answers
			if err := c.Retry(t.Context(), "x"); !errors.Is(err, x.kind) || errors.Is(err, sdk.ErrOutcomeUnknown) {
				t.Errorf("%v: error %v", x.answers, err)
			}
		}
	})
}

// A write that is in flight at the deadline has an unknown outcome; a read does not.
func TestChange_TheDeadlineOfATryOnItsWay(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := pipenet.New()
		serve(t, n, "a:1", &scripted{call: func(string, any) (any, error) {
			time.Sleep(10 * time.Second)
			return nil, errors.New("too late")
		}})
		c := dial(t, n, "a:1")
		if err := c.Retry(within(t, time.Second), "x"); !errors.Is(err, sdk.ErrOutcomeUnknown) || !errors.Is(err, context.DeadlineExceeded) {
			t.Errorf("a change: error %v", err)
		}
		for _, err := range c.List(within(t, time.Second), sdk.JobFilter{}) {
			if errors.Is(err, sdk.ErrOutcomeUnknown) || !errors.Is(err, context.DeadlineExceeded) {
				t.Errorf("a read: error %v", err)
			}
		}
		time.Sleep(10 * time.Second) // the node's calls end before the test
	})
}

// The first try may have caused the conflict.
func TestCall_ARefusalAfterATryThatMayHaveWorkedIsNotCertain(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := pipenet.New()
		var answers []string
		serve(t, n, "a:1", &scripted{call: func(string, any) (any, error) {
			code := answers[0]
			answers = answers[1:]
			return nil, refusal(connect.CodeUnavailable, &apiv1.ErrorInfo{Code: code})
		}})
		c := dial(t, n, "a:1")
		for _, x := range []struct {
			answers []string
			kind    error
			unknown bool
		}{
			{[]string{"OUTCOME_UNKNOWN", "CONFLICT"}, sdk.ErrConflict, true},
			{[]string{"NO_LEADER", "CONFLICT"}, sdk.ErrConflict, false},
			{[]string{"OUTCOME_UNKNOWN", "INVALID"}, sdk.ErrInvalid, false},
		} {
			answers = x.answers
			err := c.Call(t.Context(), func(ctx context.Context, api apiv1connect.FanfoldClient) error {
				_, err := api.RetryJob(ctx, &apiv1.RetryJobRequest{})
				return err
			})
			if !errors.Is(err, x.kind) || errors.Is(err, sdk.ErrOutcomeUnknown) != x.unknown {
				t.Errorf("%v: error %v", x.answers, err)
			}
		}
	})
}

func TestList_GoesThroughPages(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := pipenet.New()
		serve(t, n, "a:1", &scripted{call: func(_ string, m any) (any, error) {
			switch r := m.(*apiv1.ListJobsRequest); r.PageToken {
			case "":
				return &apiv1.ListJobsResponse{Jobs: []*apiv1.JobStatus{{Id: "c"}, {Id: "b"}}, NextPageToken: "2"}, nil
			default:
				return &apiv1.ListJobsResponse{Jobs: []*apiv1.JobStatus{{Id: "a"}}}, nil
			}
		}})
		got := ""
		for job, err := range dial(t, n, "a:1").List(t.Context(), sdk.JobFilter{}) {
			if err != nil {
				t.Fatal(err)
			}
			got += job.Id
		}
		if got != "cba" {
			t.Errorf("got %q", got)
		}
	})
}

func TestNewClient_ReportsAllMistakes(t *testing.T) {
	_, err := sdk.NewClient(sdk.ClientConfig{Addresses: []string{"x", "http://a:1?query", "ok:1", "https://proxy/prefix/"}, Namespace: "a b"})
	if err == nil || strings.Count(err.Error(), "\n") != 2 {
		t.Errorf("error %v", err)
	}
}

// soon is the time within which the user must be told that no node responds.
const soon = 3 * time.Second

func TestCall_ThatReachesNobodySaysSoSoon(t *testing.T) {
	calls := map[string]func(*sdk.Client) error{
		"submit": func(c *sdk.Client) error { _, err := tInc.Submit(context.Background(), c, 1); return err },
		"status": func(c *sdk.Client) error { _, err := c.Status(context.Background(), sdk.NewJobID()); return err },
		"await": func(c *sdk.Client) error {
			_, err := tInc.Attach(c, sdk.NewJobID()).Await(context.Background())
			return err
		},
		"watch": func(c *sdk.Client) (err error) {
			for _, err = range c.Watch(context.Background(), sdk.NewJobID()) {
			}
			return err
		},
	}
	for name, call := range calls {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				n := pipenet.New()
				c := dial(t, n, "a:1")
				begin := time.Now()
				err := call(c)
				if d := time.Since(begin); d > soon {
					t.Errorf("said after %v", d)
				}
				if !errors.Is(err, sdk.ErrNoLeader) || !errors.Is(err, context.DeadlineExceeded) || errors.Is(err, sdk.ErrOutcomeUnknown) {
					t.Errorf("%v", err)
				}
				for _, word := range []string{"a:1", "fanfold dev", "FANFOLD_ADDR"} {
					if !strings.Contains(err.Error(), word) {
						t.Errorf("the error does not name %s: %v", word, err)
					}
				}
				serve(t, n, "a:1", &scripted{submit: func(_ context.Context, jobs []*apiv1.Job) ([]*apiv1.SubmitResult, error) { return accept(jobs), nil }})
				if _, err := tInc.Submit(t.Context(), c, 1); err != nil { // the client still works
					t.Errorf("when a node runs: %v", err)
				}
			})
		})
	}
}

func TestCall_ANodeThatComesInTimeIsFound(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := pipenet.New()
		c := dial(t, n, "a:1")
		time.AfterFunc(2*time.Second, func() {
			serve(t, n, "a:1", &scripted{submit: func(_ context.Context, jobs []*apiv1.Job) ([]*apiv1.SubmitResult, error) {
				time.Sleep(soon) // and it is slow
				return accept(jobs), nil
			}})
		})
		if _, err := tInc.Submit(t.Context(), c, 1); err != nil {
			t.Error(err)
		}
	})
}

func TestCall_WithADeadlineHasAllOfItsTimeAndALineSaysWhyItWaits(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var said logs
		c, err := sdk.NewClient(sdk.ClientConfig{Addresses: []string{"a:1"}, Dialer: pipenet.New().Dialer("client"), Logger: said.logger()})
		if err != nil {
			t.Fatal(err)
		}
		defer c.Close()
		time.AfterFunc(soon, func() {
			if !said.has("level=WARN") || !said.has("no node responds at a:1") {
				t.Error("nothing was said")
			}
		})
		begin := time.Now()
		_, err = tInc.Submit(within(t, time.Minute), c, 1)
		if d := time.Since(begin); !errors.Is(err, sdk.ErrNoLeader) || d != time.Minute {
			t.Errorf("after %v: %v", d, err)
		}
	})
}

// The warning is logged even without a configured logger.
func TestWorker_ThatReachesNobodySaysSoSoon(t *testing.T) {
	var said logs
	before := slog.Default()
	slog.SetDefault(said.logger())
	defer slog.SetDefault(before)
	synctest.Test(t, func(t *testing.T) {
		n := pipenet.New()
		w := sdk.NewWorker(dial(t, n, "a:1"), sdk.WorkerConfig{Name: "lonely"})
		w.Register(tInc)
		ctx, stop := context.WithCancel(t.Context())
		done := make(chan error, 1)
		go func() { done <- w.Run(ctx) }()
		time.Sleep(soon)
		if !said.has("level=WARN") || !said.has("worker=lonely") || !said.has("no node responds at a:1") {
			t.Error("nothing was said")
		}
		welcomed := make(chan bool)
		serve(t, n, "a:1", &scripted{leader: "a:1", work: func(ctx context.Context, s *workStream) error {
			_, err := s.Receive()
			close(welcomed)
			return err
		}})
		<-welcomed // it has gone on trying
		stop()
		if err := <-done; err != nil {
			t.Error(err)
		}
		if said.has("worker is connected") || said.has("worker stopped") {
			t.Error("what nobody asked for is in the program's log")
		}
	})
}

func TestFromEnv_IsAskedForAndNeverTakenByItself(t *testing.T) {
	t.Setenv("FANFOLD_ADDR", "nonsense")
	if _, err := sdk.NewClient(sdk.ClientConfig{Addresses: []string{"a:1"}}); err != nil {
		t.Errorf("a client read the environment by itself: %v", err)
	}
	if _, err := sdk.NewClient(sdk.FromEnv()); err == nil || !strings.Contains(err.Error(), "FANFOLD_ADDR") {
		t.Errorf("%v", err)
	}
	t.Setenv("FANFOLD_ADDR", ",")
	if _, err := sdk.NewClient(sdk.FromEnv()); err == nil {
		t.Error("a list without an address was taken for none")
	}
	t.Setenv("FANFOLD_ADDR", "")
	if got := sdk.FromEnv().Addresses; got != nil {
		t.Errorf("%q", got)
	}
}

// A proxy terminates TLS, and the node advertises the leader by a plain HTTP address.
func TestClient_GivenHTTPSItNeverSpeaksPlainHTTP(t *testing.T) {
	var plain atomic.Int64
	leader := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		plain.Add(1)
		w.WriteHeader(http.StatusTeapot)
	}))
	defer leader.Close()
	node := &scripted{leader: leader.Listener.Addr().String(), submit: func(_ context.Context, jobs []*apiv1.Job) ([]*apiv1.SubmitResult, error) {
		return accept(jobs), nil
	}}
	_, handler := apiv1connect.NewFanfoldHandler(node)
	proxy := httptest.NewUnstartedServer(handler)
	proxy.EnableHTTP2 = true
	proxy.StartTLS()
	defer proxy.Close()
	client, err := sdk.NewClient(sdk.ClientConfig{Addresses: []string{proxy.URL}, HTTPClient: proxy.Client()})
	if err != nil {
		t.Fatal(err)
	}
	defer func() {
		if err := client.Close(); err != nil {
			t.Error(err)
		}
	}()
	for range 3 {
		if _, err := double.Submit(t.Context(), client, 1); err != nil {
			t.Error(err)
		}
	}
	if n := plain.Load(); n != 0 {
		t.Errorf("%d calls without encryption", n)
	}
}
