// Package hazards has what body code must not do.
package hazards

import (
	"context"
	crand "crypto/rand"
	"database/sql"
	"fmt"
	"io"
	"math/rand/v2"
	"net/http"
	"os"
	"os/exec"
	"strings"
	"time"

	"app/flows"

	"github.com/google/uuid"
	"github.com/oklog/ulid/v2"
	"golang.org/x/sync/errgroup"

	"github.com/fanfold/fanfold/sdk"
	"github.com/fanfold/fanfold/sdk/durable"
)

func values(ctx context.Context, t time.Time) {
	flows.Use(ctx, time.Since(t))    // want `use durable.Now\(ctx\).Sub\(t\)`
	flows.Use(ctx, rand.IntN(3))     // want `rand.IntN`
	flows.Use(ctx, uuid.NewString()) // want `uuid.NewString`
	flows.Use(ctx, ulid.Make())      // want `ulid.Make`
	flows.Use(ctx, sdk.NewJobID())   // want `sdk.NewJobID`
	rand.Shuffle(2, nil)             // want `rand.Shuffle`

	a := make([]byte, 8)
	crand.Read(a) // want `rand.Read `
	flows.Use(ctx, a)

	b := make([]byte, 8)
	io.ReadFull(crand.Reader, b) // want `rand.Reader`
	flows.Use(ctx, b)

	var text strings.Builder
	fmt.Fprint(&text, os.Getpid()) // want `os.Getpid`
	flows.Use(ctx, text.String())

	seeded := rand.New(rand.NewPCG(uint64(time.Now().Unix()), 0)) // want `time.Now`
	flows.Use(ctx, seeded.Int())

	keys := map[int64]bool{}
	keys[time.Now().Unix()] = true // want `time.Now`
	flows.Use(ctx, keys)
}

type store interface{ Save(string) error }

func stored(ctx context.Context, s store, started *time.Time) (id string, err error) {
	*started = time.Now()                        // want `time.Now`
	if err := s.Save(crand.Text()); err != nil { // want `rand.Text`
		return "", err
	}
	durable.Step(ctx, "save", save(s, crand.Text())) // want `rand.Text`
	id = crand.Text()                                // want `rand.Text`
	return
}

func save(s store, id string) func(context.Context) (bool, error) {
	return func(context.Context) (bool, error) {
		s.Save(id)
		return true, nil
	}
}

func effects(ctx context.Context, db *sql.DB, client *sdk.Client) {
	durable.Sleep(ctx, time.Hour)
	time.Sleep(time.Second)           // want `time.Sleep waits again in each replay`
	os.ReadFile("flags")              // want `os.ReadFile runs again in each replay`
	http.DefaultClient.Do(nil)        // want `http.Client.Do runs again`
	exec.Command("true").Run()        // want `exec.Cmd.Run runs again`
	db.QueryRowContext(ctx, "")       // want `move it into a durable.Step$`
	db.ExecContext(ctx, "")           // want `outbox.Transact`
	flows.Task.Submit(ctx, client, 1) // want `use durable.Call, StartDetached`
	sdk.Key(ctx)                      // want `sdk.Key belongs to a step`
	go os.Remove("file")              // want `os.Remove`
	defer func() { os.Remove("x") }() // want `os.Remove`

	durable.CompensateWithKey(ctx, "charge", flows.Task, func(string) any {
		return time.Now() // want `time.Now`
	})
}

func race(ctx context.Context, a, b chan int) {
	durable.Sleep(ctx, time.Hour)
	select { // want `select can choose another case in a replay: use durable.First`
	case <-a:
	case <-b:
	}
}

func nap(ctx context.Context) (bool, error) {
	durable.Sleep(ctx, time.Hour)
	return true, nil
}

func placement(ctx context.Context) {
	durable.Step(ctx, "outer", func(ctx context.Context) (time.Time, error) {
		return durable.Now(ctx), nil // want `skips step "outer", and with it durable.Now, so the job is held`
	})
	durable.Step(ctx, "nap", nap) // want `with it durable.Sleep.*\(via nap → durable.Sleep at hazards.go:\d+\)`
	go nap(ctx)                   // want `durable.Sleep runs on another goroutine`

	var group errgroup.Group
	group.Go(func() error {
		_, err := durable.Call(ctx, flows.Task, 1) // want `durable.Call runs on another goroutine`
		return err
	})
}

func comments(ctx context.Context) {
	flows.Use(ctx, time.Now()) //durablevet:ignore a reason
	flows.Use(ctx, time.Now()) // want `time.Now`

	//durablevet:ignore it covers one line, and not the block
	if time.Now().IsZero() {
		flows.Use(ctx, time.Now()) // want `time.Now`
	}
	flows.Use(ctx, time.Now()) /* want `time.Now` `needs a reason` */ //durablevet:ignore
	flows.Use(ctx, 1)          //durablevet:ignore an unused comment is silent
}
