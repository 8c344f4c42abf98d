package data_test

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"math/rand/v2"
	"path"
	"slices"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/fanfold/fanfold/sdk"
	"github.com/fanfold/fanfold/sdk/data"
	"github.com/fanfold/fanfold/sdk/data/internal/spill"
)

type score struct {
	Points, Arrival int
	Padding         string
}

type highestFirst struct {
	Points int `fanfold:"desc"`
}

func byPoints(s score) highestFirst { return highestFirst{s.Points} }

// emitScores emits n scores with many ties. A thousand keys have enough of them to spill.
func emitScores(_ context.Context, n int, emit func(int, score)) error {
	random := rand.New(rand.NewPCG(1, 1))
	padding := strings.Repeat("x", 500)
	for i := range n {
		emit(random.IntN(1000), score{Points: random.IntN(6), Arrival: i, Padding: padding})
	}
	return nil
}

func plainFirstN(n, scores int) (rows []data.Row[int, score]) {
	byKey := make([][]score, 1000)
	_ = emitScores(context.Background(), scores, func(key int, s score) { byKey[key] = append(byKey[key], s) })
	for key, all := range byKey {
		slices.SortStableFunc(all, func(a, b score) int { return cmp.Compare(b.Points, a.Points) })
		for _, s := range all[:min(n, len(all))] {
			rows = append(rows, data.Row[int, score]{Key: key, Value: s})
		}
	}
	return rows
}

func TestFirstN_ShufflesOnlyTheFirstValuesAlsoIfItSpills(t *testing.T) {
	var others [2]spill.Grant // leave the map task its minimum of 4 MiB
	for i := range others {
		others[i].Reserve(128 << 20)
		defer others[i].Release()
	}
	var shuffled atomic.Int64
	count := func(ctx context.Context, input []byte, next sdk.Handler) ([]byte, error) {
		var partition struct{ Records int64 }
		if path.Base(sdk.Info(ctx).Step) == "reduce" && json.Unmarshal(input, &partition) == nil {
			shuffled.Add(partition.Records)
		}
		return next(ctx, input)
	}
	onSite(t, func(s site) {
		for _, c := range []struct{ n, scores int }{
			{n: 1, scores: 5000}, {n: 7, scores: 20_000}, {n: 1 << 30, scores: 2000}, {n: 2, scores: 0},
		} {
			job := data.FirstN(fmt.Sprint("first-", c.n), c.n, emitScores, byPoints)
			s.startWorker(sdk.WorkerConfig{Interceptors: []sdk.Interceptor{count}}, job)
			shuffled.Store(0)
			_, table := finished(s, job, data.List(c.scores))
			want := plainFirstN(c.n, c.scores)
			if got := allRows(s.T, table); !slices.Equal(got, want) {
				s.Errorf("%+v: got the rows %.300s, want %.300s", c,
					fmt.Sprintf("%.3v", got), fmt.Sprintf("%.3v", want))
			}
			if got := shuffled.Load(); got != int64(len(want)) {
				s.Errorf("%+v: got %d shuffled records, want %d", c, got, len(want))
			}
			if got := table.Counters.RecordsEmitted; got != int64(c.scores) {
				s.Errorf("%+v: got %d emitted records, want %d", c, got, c.scores)
			}
		}
	})
}

func firstWords(n int, lines *atomic.Int64) *data.Reduction[string, string, string, string] {
	return data.FirstN("first", n, func(_ context.Context, line string, emit func(string, string)) error {
		lines.Add(1)
		emit("all", line)
		return nil
	}, strings.ToLower)
}

func TestFirstN_ReusesOnlyRunsWithTheSameN(t *testing.T) {
	onSite(t, func(s site) {
		in := data.Lines(texts(s.T, map[string]string{"a": "d\nB\nb\na\n"}))
		for _, c := range []struct {
			n      int
			mapped int64
			want   string
		}{
			{n: 2, mapped: 4, want: "[{all a} {all B}]"},
			{n: 3, mapped: 4, want: "[{all a} {all B} {all b}]"},
			{n: 2, mapped: 0, want: "[{all a} {all B}]"},
		} {
			var lines atomic.Int64
			job := firstWords(c.n, &lines).Reuse(data.Reuse{Version: "1"})
			worker := s.cluster.StartWorker(sdk.WorkerConfig{}, job)
			_, table := finished(s, job, in)
			wantRows(s.T, table, c.want)
			if got := lines.Load(); got != c.mapped {
				s.Errorf("n = %d: got %d mapped lines, want %d", c.n, got, c.mapped)
			}
			s.must(worker.Stop())
		}
	})
}

func TestFirstN_FailsIfADeployChangesN(t *testing.T) {
	onSite(t, func(s site) {
		mapOnly := func(ctx context.Context, input []byte, next sdk.Handler) ([]byte, error) {
			if path.Base(sdk.Info(ctx).Step) == "reduce" {
				return nil, sdk.Permanent(errOutage)
			}
			return next(ctx, input)
		}
		before := firstWords(1, new(atomic.Int64))
		worker := s.cluster.StartWorker(sdk.WorkerConfig{Interceptors: []sdk.Interceptor{mapOnly}}, before)
		job, err := before.Submit(s.Context(), s.client, data.List("a", "b"))
		s.must(err)
		_, err = job.Await(s.Context())
		wantError(s.T, err, "an outage")
		s.must(worker.Stop())
		s.startWorker(sdk.WorkerConfig{}, firstWords(2, new(atomic.Int64)))
		s.must(job.Retry(s.Context()))
		_, err = job.Await(s.Context())
		wantError(s.T, err, "first 1 instead of string by string first 2")
	})
}

func TestReduceByKey_StartsFromTheFirstValue(t *testing.T) {
	least := data.ReduceByKey("least", func(_ context.Context, n int, emit func(int, int)) error {
		emit(n%2, n)
		return nil
	}, func(a, b int) int { return min(a, b) })
	onSite(t, func(s site) {
		_, table := finished(s, least, data.List(7, 4, 3, 5))
		wantRows(s.T, table, "[{0 4} {1 3}]")
	}, least)
}

func TestShortJobs_PanicOnInvalidDeclarations(t *testing.T) {
	add := func(a, b int) int { return a + b }
	same := func(n int) int { return n }
	merged := data.ReduceByKey("a", countWords, add)
	first := data.FirstN("a", 1, countWords, same)
	for want, declare := range map[string]func(){
		"ReduceByKey a needs both functions":   func() { data.ReduceByKey("a", countWords, nil) },
		"ReduceByKey a already has a combiner": func() { merged.Combine(nil) },
		"a job without a combiner":             func() { data.OrderValues(merged, same) },
		"FirstN a needs both functions":        func() { data.FirstN("a", 1, countWords, (func(int) int)(nil)) },
		"needs an n of at least 1, not 0":      func() { data.FirstN("a", 0, countWords, same) },
		"cannot have a combiner":               func() { first.Combine(add) },
		"FirstN a already orders its values":   func() { data.OrderValues(first, same) },
	} {
		func() {
			defer func() {
				if got := fmt.Sprint(recover()); !strings.Contains(got, want) {
					t.Errorf("got the panic %q, want %q", got, want)
				}
			}()
			declare()
		}()
	}
}
