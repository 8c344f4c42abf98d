package workload

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/fanfold/fanfold/jepsen-lite/internal/history"
	"github.com/fanfold/fanfold/sdk"
	"github.com/fanfold/fanfold/sdk/durable"
)

// The functions workload has two kinds of durable functions. A desk numbers the requests that it
// consumes, and continues as new now and then. A relay runs under one of a few unique keys with the
// policy wait, and shows whether a recorded step has run again.

const (
	desks          = 2
	relayKeys      = 3
	requestsPerRun = 10
	// relayHeader holds a relay's key and name. Its child jobs inherit it.
	relayHeader = "relay"
)

// slip is the reply of a desk.
type slip struct {
	For string
	N   int
}

var (
	drawSlip = sdk.NewRequest[string, slip]("chaos.draw")

	desk = durable.Define("chaos.desk", func(ctx context.Context, n int) (int, error) {
		for range requestsPerRun {
			r, err := durable.Next(ctx, drawSlip.Signal).Get(ctx)
			if err == nil {
				n, err = durable.Step(ctx, "count", func(context.Context) (int, error) { return n + 1, nil })
			}
			if err == nil {
				err = drawSlip.Reply(ctx, r, slip{r.Value, n})
			}
			if err != nil {
				return n, err
			}
		}
		return n, durable.Continue(ctx, n)
	}, tokenPolicy)

	echoToken = sdk.NewTask("chaos.echo", func(_ context.Context, token string) (string, error) { return token, nil }, tokenPolicy)

	// relay returns whether each of its random tokens is the same as when a child job copied it.
	relay = durable.Define("chaos.relay", func(ctx context.Context, _ string) (bool, error) {
		for range 2 {
			token, err := durable.Step(ctx, "token", func(context.Context) (string, error) { return rand.Text(), nil })
			if err != nil {
				return false, err
			}
			if copied, err := durable.Call(ctx, echoToken, token); err != nil || copied != token {
				return false, err
			}
			durable.Sleep(ctx, 10*time.Millisecond)
		}
		return true, nil
	}, tokenPolicy)
)

func init() {
	register(Workload{
		Name:   "functions",
		About:  "durable functions that answer requests, and others that run in order under a few unique keys",
		Units:  func(string) []sdk.Registrable { return []sdk.Registrable{desk, relay, echoToken} },
		Run:    runFunctions,
		Settle: settleFunctions,
		Check:  checkFunctions,
	})
}

func runFunctions(ctx context.Context, l *Load) error {
	var clients sync.WaitGroup
	for c := range l.Clients {
		client := "c" + strconv.Itoa(c)
		clients.Go(func() {
			for n := 0; ctx.Err() == nil; n++ {
				_ = callDesk(ctx, l, client, fmt.Sprintf("d%d/%s-%d", n%desks, client, n), opTimeout)
			}
		})
		clients.Go(func() {
			for n := 0; ctx.Err() == nil; n++ {
				runRelay(ctx, l, client, fmt.Sprintf("k%d/%s-%d", (c+n)%relayKeys, client, n))
			}
		})
	}
	clients.Wait()
	return nil
}

// groupOf returns the desk or the unique key that the name of a request or relay begins with.
func groupOf(name string) string { return name[:strings.IndexByte(name, '/')] }

func callDesk(ctx context.Context, l *Load, client, name string, timeout time.Duration) error {
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	_, err := l.Do(client, "request", name, "", func() (string, error) {
		s, err := drawSlip.Call(ctx, l.Client, sdk.OrStart(desk, 0, sdk.Unique(sdk.UniqueConfig{Key: groupOf(name)})), name, sdk.SignalKey(name))
		if err != nil {
			return "", err
		}
		return fmt.Sprint(s.For, " ", s.N), nil
	})
	return err
}

func runRelay(ctx context.Context, l *Load, client, name string) {
	ctx, cancel := context.WithTimeout(ctx, opTimeout)
	defer cancel()
	job, err := submitKeyed(ctx, l, client, name, relay, name, sdk.Header(relayHeader, name),
		sdk.Unique(sdk.UniqueConfig{Key: groupOf(name), OnConflict: sdk.Wait, SharedScope: "chaos"}))
	if err == nil {
		_ = awaitRelay(ctx, l, client, job.ID())
	}
}

func awaitRelay(ctx context.Context, l *Load, client, id string) error {
	_, err := l.Do(client, "await", id, "", func() (string, error) {
		same, err := relay.Attach(l.Client, id).Await(ctx)
		return fmt.Sprint(same), err
	})
	return err
}

// settleFunctions repeats every request with its key, so that each has a known reply, and stops the
// desks. Then it waits for the relays.
func settleFunctions(ctx context.Context, l *Load) error {
	var names []string
	for _, op := range l.History.Ops() {
		if op.Kind == "request" {
			names = append(names, op.Key)
		}
	}
	for part := range slices.Chunk(names, 32) {
		errs := make([]error, len(part))
		var calls sync.WaitGroup
		for i, name := range part {
			calls.Go(func() { errs[i] = callDesk(ctx, l, "settle", name, time.Minute) })
		}
		if calls.Wait(); errors.Join(errs...) != nil {
			return fmt.Errorf("a request has no reply after the faults were healed: %w", errors.Join(errs...))
		}
	}
	for job, err := range l.Client.List(ctx, sdk.JobFilter{Workflow: desk.Name(), State: sdk.Running}) {
		if err == nil {
			err = l.Client.Cancel(ctx, job.GetId(), "the run is over")
		}
		if err != nil {
			return err
		}
	}
	return awaitAll(l, func(id string) error { return awaitRelay(ctx, l, "settle", id) })
}

// succeeded returns the successful operations of one kind.
func succeeded(ops []history.Op, kind string) []history.Op {
	return slices.DeleteFunc(slices.Clone(ops), func(op history.Op) bool { return op.Kind != kind || op.Outcome != history.OK })
}
