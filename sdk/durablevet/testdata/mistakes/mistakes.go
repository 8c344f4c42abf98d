// Package mistakes has eight common mistakes, behind wrappers of Define and Step.
package mistakes

import (
	"context"
	"crypto/rand"
	"os"
	"sync"
	"time"

	"github.com/fanfold/fanfold/sdk/durable"
)

type C = context.Context

func mistakes(effect func(c C, what string), flag func() bool) {
	step := func(c C, name, what string) {
		durable.Step(c, name, func(c C) (int, error) { effect(c, what); return 0, nil })
	}
	define := func(name string, body func(c C, due time.Time)) {
		durable.Define(name, func(c C, due time.Time) (string, error) { body(c, due); return "done", nil })
	}
	define("random-id", func(c C, _ time.Time) {
		id := rand.Text() // want `^rand.Text returns another value in each replay, .*: generate it in a durable.Step`
		step(c, "reserve", id)
		step(c, "confirm", id)
	})
	define("clock-id", func(c C, _ time.Time) {
		folder := time.Now().Format("150405") // want `^time.Now returns another time .*: use durable.Now\(ctx\)$`
		step(c, "upload", folder)
	})
	define("outer-variable", func(c C, _ time.Time) {
		var id string
		durable.Step(c, "create", func(c C) (int, error) {
			id = "vm-1" // want `^a replay skips step "create", so id keeps its old value: return the value`
			return 0, nil
		})
		step(c, "delete", id)
	})
	define("map-range", func(c C, _ time.Time) {
		for name := range map[string]int{"ann": 1, "bob": 2} { // want `this map .*slices.Sorted\(.*inside the loop`
			step(c, "pay", name)
		}
	})
	define("sleep-until", func(c C, due time.Time) {
		durable.Sleep(c, time.Until(due)) // want `^time.Until .*: use t.Sub\(durable.Now\(ctx\)\)$`
	})
	define("clock-branch", func(c C, due time.Time) {
		if time.Now().Before(due) { // want `^time.Now`
			step(c, "discount", "a")
		}
	})
	define("flag", func(c C, _ time.Time) {
		if os.Getenv("FLAG") != "" { // want `^os.Getenv can differ on the worker`
			step(c, "a", "a")
		}
		if flag() { // cannot be resolved
			step(c, "b", "b")
		}
	})
	define("goroutines", func(c C, _ time.Time) {
		var wg sync.WaitGroup
		wg.Go(func() {
			durable.Step(c, "a", func(c C) (int, error) { // want `^durable.Step runs on another goroutine`
				time.Sleep(time.Second)
				return 0, nil
			})
		})
		wg.Wait()
	})
}
