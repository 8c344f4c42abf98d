package data_test

import (
	"context"
	"encoding/json"
	"iter"
	"path"
	"slices"
	"sync/atomic"
	"testing"
	"time"

	"github.com/fanfold/fanfold/sdk"
	"github.com/fanfold/fanfold/sdk/api/mapreduce"
	"github.com/fanfold/fanfold/sdk/data"
)

func TestPanics_NameTheKey(t *testing.T) {
	reduce := func(_ context.Context, word string, _ iter.Seq[int]) (int, error) {
		if word == "twice" {
			panic("oops")
		}
		return 0, nil
	}
	reducer := data.MapReduce("reducer", countWords, reduce)
	// Flat values are combined as they are emitted, and others when they are sorted.
	flat := data.ReduceByKey("flat", countWords, func(int, int) int { panic("oops") })
	texts := data.ReduceByKey("texts", func(ctx context.Context, line string, emit func(string, string)) error {
		return countWords(ctx, line, func(word string, _ int) { emit(word, word) })
	}, func(string, string) string { panic("oops") })
	stage := data.Map("stage", func(_ context.Context, row data.Row[string, int], _ func(int)) error {
		if row.Value == 2 {
			panic("oops")
		}
		return nil
	})
	onSite(t, func(s site) {
		in := data.List("a twice b twice z")
		const want = `key "twice": panic: oops`
		wantError(s.T, failureOf(s, reducer, in, sdk.NoRetry()), want)
		wantError(s.T, failureOf(s, flat, in, sdk.NoRetry()), want)
		wantError(s.T, failureOf(s, texts, in, sdk.NoRetry()), want)
		_, table := finished(s, words, in)
		wantError(s.T, failureOf(s, stage, table.Source(), sdk.NoRetry()), `the row of key "twice" (`)
	}, reducer, flat, texts, stage)
}

func TestMapper_NamesTheNumberOfAPlainRow(t *testing.T) {
	numbers := data.Map("numbers", func(_ context.Context, n int, emit func(int)) error {
		for i := range n {
			emit(i)
		}
		return nil
	})
	stage := data.Map("stage", func(_ context.Context, row data.Row[data.NoKey, int], _ func(int)) error {
		if row.Value == 2 {
			return errOutage
		}
		return nil
	})
	onSite(t, func(s site) {
		_, table := finished(s, numbers, data.List(5))
		wantError(s.T, failureOf(s, stage, table.Source(), sdk.NoRetry()), ", row 3: an outage")
	}, numbers, stage)
}

// noteLargestKey stores the key that a reduce task reports.
func noteLargestKey(reported *atomic.Value) sdk.Interceptor {
	return func(ctx context.Context, input []byte, next sdk.Handler) ([]byte, error) {
		doc, err := next(ctx, input)
		var result struct{ Stats mapreduce.Task }
		if path.Base(sdk.Info(ctx).Step) == "reduce" && json.Unmarshal(doc, &result) == nil {
			reported.Store(result.Stats.Input)
		}
		return doc, err
	}
}

func TestReducer_ReportsItsLargestKey(t *testing.T) {
	var reported atomic.Value
	onSite(t, func(s site) {
		job := data.MapReduce("uncombined", countWords, sum).Partitions(1)
		s.startWorker(sdk.WorkerConfig{Interceptors: []sdk.Interceptor{noteLargestKey(&reported)}}, job)
		finished(s, job, data.List("a hot b hot c c hot z"))
		if got, want := reported.Load(), `key "hot" (3 records)`; got != want {
			s.Errorf("got %q, want %q", got, want)
		}
	})
}

func TestKeys_WithPointersAreNamedByTheirValues(t *testing.T) {
	type key struct {
		Word *string
		Size *int
		Day  *time.Time
	}
	each := func(ctx context.Context, line string, emit func(key, int)) error {
		return countWords(ctx, line, func(word string, n int) { emit(key{Word: &word, Day: new(time.Time)}, n) })
	}
	job := data.MapReduce("pointers", each, func(_ context.Context, k key, values iter.Seq[int]) (int, error) {
		if *k.Word == "bug" {
			panic("oops")
		} else if *k.Word == "error" {
			return 0, errOutage
		}
		return len(slices.Collect(values)), nil
	}).Partitions(1)
	var reported atomic.Value
	onSite(t, func(s site) {
		s.startWorker(sdk.WorkerConfig{Interceptors: []sdk.Interceptor{noteLargestKey(&reported)}}, job)
		const rest = " <nil> 0001-01-01 00:00:00 +0000 UTC}"
		wantError(s.T, failureOf(s, job, data.List("bug"), sdk.NoRetry()), `key "{bug`+rest+`": panic`)
		wantError(s.T, failureOf(s, job, data.List("error"), sdk.NoRetry()), "key {error"+rest+": an outage")
		finished(s, job, data.List("a hot b hot c d e z"))
		if got, want := reported.Load(), `key "{hot`+rest+`" (2 records)`; got != want {
			s.Errorf("got %q, want %q", got, want)
		}
	})
}
