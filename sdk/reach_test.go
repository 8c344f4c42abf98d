package sdk_test

import (
	"context"
	"errors"
	"log/slog"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/fanfold/fanfold/sdk"
	apiv1 "github.com/fanfold/fanfold/sdk/api/v1"
	"github.com/fanfold/fanfold/sdk/sdktest/pipenet"
)

// soon is how long a person waits for a word.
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
				if _, err := tInc.Submit(t.Context(), c, 1); err != nil { // the client is as good as new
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

// TestWorker_ThatReachesNobodySaysSoSoon: also when nobody has given it a logger.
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
	if _, err := sdk.NewClient(sdk.ClientConfig{}); err != nil {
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
