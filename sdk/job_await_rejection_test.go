package sdk_test

import (
	"context"
	"errors"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"connectrpc.com/connect"

	"github.com/fanfold/fanfold/sdk"
	apiv1 "github.com/fanfold/fanfold/sdk/api/v1"
	"github.com/fanfold/fanfold/sdk/sdktest"
	"github.com/fanfold/fanfold/sdk/sdktest/pipenet"
)

const rejectedWarning = "the wait for a job was rejected"

// requireTokens turns on authentication, and returns the client and the token of an admin.
func requireTokens(t *testing.T, c *sdktest.Cluster) (admin *sdk.Client, secret string) {
	t.Helper()
	secret, err := c.Client().CreateToken(t.Context(), sdk.Token{Name: "root", Role: sdk.RoleAdmin})
	check(t, err)
	c.ConfigureClients(func(cfg *sdk.ClientConfig) { cfg.Token = secret })
	return c.NewClient("admin"), secret
}

func TestAwait_WithRejectedCredentialsSaysSoAndEnds(t *testing.T) {
	for _, test := range []struct {
		name     string
		token    sdk.Token // none if it has no role
		revoked  bool
		expires  bool
		follower bool
	}{
		{name: "missing"},
		{name: "wrong role", token: sdk.Token{Role: sdk.RoleJoin}},
		{name: "wrong namespace", token: sdk.Token{Role: sdk.RoleRead, Namespaces: []string{"other"}}},
		{name: "expired", token: sdk.Token{Role: sdk.RoleRead}, expires: true},
		{name: "revoked", token: sdk.Token{Role: sdk.RoleRead}, revoked: true},
		{name: "revoked, at a follower", token: sdk.Token{Role: sdk.RoleRead}, revoked: true, follower: true},
	} {
		t.Run(test.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				nodes := 1
				if test.follower {
					nodes = 3
				}
				c := sdktest.NewCluster(t, nodes)
				admin, _ := requireTokens(t, c)
				job, err := tInc.Submit(t.Context(), admin, 1, sdk.RunIn(time.Hour))
				check(t, err)
				secret := ""
				if token := test.token; token.Role != "" {
					token.Name = "app"
					if test.expires {
						token.Expires = time.Now().Add(time.Second)
					}
					secret, err = admin.CreateToken(t.Context(), token)
					check(t, err)
				}
				if test.revoked {
					time.AfterFunc(time.Second, func() { wantEqual(t, admin.RevokeToken(t.Context(), "app"), nil) })
				}
				if test.follower {
					c.Cut("app", c.Leader())
				}
				logged := new(logText)
				c.ConfigureClients(func(cfg *sdk.ClientConfig) {
					cfg.Token = secret
					cfg.Logger = logged.logger()
				})
				time.AfterFunc(15*time.Second, func() { wantText(t, logged.String(), rejectedWarning) })
				began := time.Now()
				_, err = tInc.Attach(c.NewClient("app"), job.ID()).Await(within(t, time.Minute))
				if !errors.Is(err, sdk.ErrDenied) {
					t.Fatalf("got %v, want ErrDenied", err)
				}
				if waited := time.Since(began); waited < 30*time.Second {
					t.Errorf("failed after %v of virtual time, want at least 30 s", waited)
				}
				wantText(t, err, "the job continues")
				wantEqual(t, strings.Count(logged.String(), rejectedWarning), 1)
			})
		})
	}
}

// An error would fail the task, and start compensations while the awaited job runs.
func TestAwait_InAHandlerOutlastsARejection(t *testing.T) {
	for _, ownContext := range []bool{true, false} {
		inCluster(t, func(t *testing.T, c *sdktest.Cluster) {
			admin, secret := requireTokens(t, c)
			inner, err := tInc.Submit(t.Context(), admin, 1, sdk.RunIn(time.Hour))
			check(t, err)
			outer := sdk.NewTask("outer", func(ctx context.Context, _ int) (string, error) {
				client := sdk.ClientOf(ctx)
				if !ownContext {
					ctx = context.Background()
				}
				ctx, cancel := context.WithTimeout(ctx, 50*time.Second)
				defer cancel()
				_, err := tInc.Attach(client, inner.ID()).Await(ctx)
				wantEqual(t, errors.Is(err, sdk.ErrDenied), false)
				return err.Error(), nil
			})
			c.ConfigureClients(func(cfg *sdk.ClientConfig) {
				cfg.Token = "wrong"
				cfg.WorkerToken = secret
			})
			c.StartWorker(sdk.WorkerConfig{}, outer)
			job, err := outer.Submit(t.Context(), admin, 0)
			check(t, err)
			got, err := job.Await(t.Context())
			check(t, err)
			wantText(t, got, "deadline exceeded", "the token is invalid")
		})
	}
}

func TestAwait_EndsOnlyAfterNothingButRejections(t *testing.T) {
	denied := refusal(connect.CodeUnauthenticated, &apiv1.ErrorInfo{Code: "UNAUTHENTICATED"})
	for _, test := range []struct {
		name   string
		answer func(second int) error // for a minute; then the job succeeds
	}{
		{name: "a proxy's rejections", answer: func(int) error { return connect.NewError(connect.CodePermissionDenied, nil) }},
		{name: "an outage in between", answer: func(second int) error {
			if second%20 == 19 {
				return notLeader("")
			}
			return denied
		}},
	} {
		t.Run(test.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				n := pipenet.New()
				began := time.Now()
				serve(t, n, "a:1", &scripted{await: func(ctx context.Context, s *awaitStream) error {
					if second := int(time.Since(began).Seconds()); second < 60 {
						return test.answer(second)
					}
					return succeedAll(ctx, s)
				}})
				check(t, awaitMinute(t.Context(), dial(t, n, "a:1"), sdk.NewJobID()))
			})
		})
	}
}

// A node sends a keep-alive before it rejects a namespace, which must not reset the client's backoff.
func TestAwait_EachWaitOutlastsARejectionForItself(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := pipenet.New()
		var streams atomic.Int64
		serve(t, n, "a:1", &scripted{await: func(_ context.Context, s *awaitStream) error {
			streams.Add(1)
			if err := s.Send(new(apiv1.AwaitJobsResponse)); err != nil {
				return err
			}
			return refusal(connect.CodePermissionDenied, &apiv1.ErrorInfo{Code: "FORBIDDEN"})
		}})
		client := dial(t, n, "a:1")
		id := sdk.NewJobID()
		go awaitMinute(t.Context(), client, id)
		time.Sleep(20 * time.Second)
		began := time.Now()
		wantEqual(t, errors.Is(awaitMinute(within(t, time.Minute), client, id), sdk.ErrDenied), true)
		wantEqual(t, time.Since(began).Truncate(time.Second), 30*time.Second)
		if got := streams.Load(); got > 500 {
			t.Errorf("%d streams in 50 s, want about 5 a second", got)
		}
	})
}

// One client serves a worker and the rest of its program.
func TestAwait_BesideARunningHandlerEnds(t *testing.T) {
	inCluster(t, func(t *testing.T, c *sdktest.Cluster) {
		admin, secret := requireTokens(t, c)
		c.ConfigureClients(func(cfg *sdk.ClientConfig) {
			cfg.Token = "wrong"
			cfg.WorkerToken = secret
		})
		shared := make(chan *sdk.Client)
		busy := sdk.NewTask("busy", func(ctx context.Context, _ int) (int, error) {
			shared <- sdk.ClientOf(ctx)
			<-ctx.Done()
			return 0, ctx.Err()
		})
		c.StartWorker(sdk.WorkerConfig{}, busy)
		job, err := busy.Submit(t.Context(), admin, 0)
		check(t, err)
		_, err = busy.Attach(<-shared, job.ID()).Await(within(t, time.Minute))
		wantEqual(t, errors.Is(err, sdk.ErrDenied), true)
		check(t, job.Cancel(t.Context(), ""))
	})
}
