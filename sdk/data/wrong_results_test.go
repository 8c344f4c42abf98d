package data_test

import (
	"context"
	"errors"
	"fmt"
	"io"
	"iter"
	"os"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/fanfold/fanfold/sdk"
	"github.com/fanfold/fanfold/sdk/data"
	"github.com/fanfold/fanfold/sdk/sdktest"
)

func wantRows[K comparable, V any](t *testing.T, table data.Table[K, V], want string) {
	t.Helper()
	if got := fmt.Sprint(allRows(t, table)); got != want {
		t.Errorf("the table has %.500s, want %.500s", got, want)
	}
}

func allRows[K comparable, V any](t *testing.T, table data.Table[K, V]) (rows []data.Row[K, V]) {
	t.Helper()
	for row, err := range table.All(t.Context()) {
		if err != nil {
			t.Fatal(err)
		}
		rows = append(rows, row)
	}
	return rows
}

func TestBoth_Nests(t *testing.T) {
	store(t)
	type named struct{ Name string }
	type pair = data.Either[named, int]
	dir := texts(t, map[string]string{"a": "A title\nname,x\nann,1\n", "b": `{"name":"bob"}`})
	job := data.Sort("four", func(_ context.Context, r data.Either[pair, pair], emit func(string, string)) error {
		for side, p := range map[string]*pair{"A": r.A, "B": r.B} {
			if p != nil && p.A != nil {
				emit(side+"A", p.A.Name)
			} else if p != nil {
				emit(side+"B", fmt.Sprint(*p.B))
			}
		}
		return nil
	})
	in := data.Both(data.Both(data.CSV[named](dir+"/a"), data.List(1)), data.Both(data.JSONLines[named](dir+"/b"), data.List(2)))
	wantRows(t, sdktest.Run(t, job, in), "[{AA ann} {AB 1} {BA bob} {BB 2}]")
}

func TestAgain_KeepsTheTablesOfEarlierRuns(t *testing.T) {
	store(t)
	type days struct {
		Next data.Source[string]
		Done []data.Table[string, int]
		More bool
	}
	advance := sdk.NewTask("advance", func(_ context.Context, p sdk.Pair[days, data.Table[string, int]]) (days, error) {
		done := append(p.First.Done, p.Second)
		return days{data.List(fmt.Sprint(len(done))), done, len(done) < 3}, nil
	})
	daily := sdk.NewWorkflow("daily", func(in sdk.Ref[days]) sdk.Ref[days] {
		table := sdk.Then(sdk.Pick(in, func(d *days) *data.Source[string] { return &d.Next }), words)
		next := sdk.Then(sdk.Zip(in, table), advance)
		sdk.Again(in, sdk.Pick(next, func(d *days) *bool { return &d.More }), next)
		return next
	})
	for i, table := range sdktest.Run(t, daily, days{Next: data.List("0")}).Done[:3] {
		wantRows(t, table, fmt.Sprintf("[{%d 1}]", i))
	}
}

func TestReduce_RejectsARowThatCouldNotBeRead(t *testing.T) {
	if os.Getenv("FANFOLD_TEST_NIGHTLY") == "" {
		t.Skip("needs FANFOLD_TEST_NIGHTLY=1")
	}
	store(t)
	job := data.MapReduce("huge", countWords, func(context.Context, string, iter.Seq[int]) ([]byte, error) { return make([]byte, 257<<20), nil })
	if _, err := sdktest.Try(t, job, data.List("a")); err == nil || !strings.Contains(err.Error(), "key a: a record has") {
		t.Errorf("the job ended with %v", err)
	}
}

// hookedStore is a directory whose reads a test can delay or fail.
type hookedStore struct {
	data.Store
	before func(ctx context.Context, name string) error
}

func (s hookedStore) Read(ctx context.Context, name string, from, n int64) (io.ReadCloser, error) {
	if err := s.before(ctx, name); err != nil {
		return nil, err
	}
	return s.Store.Read(ctx, name, from, n)
}

// hookStore makes hooked://store the data store, and returns its directory.
func hookStore(t *testing.T, before func(ctx context.Context, name string) error) string {
	dir := t.TempDir()
	data.Register("hooked", func(string) (data.Store, error) {
		s, err := data.Open(dir)
		return hookedStore{s, before}, err
	})
	t.Setenv(data.AddressVariable, "hooked://store")
	return dir
}

func TestReduce_MapsNothingAgainAfterAPassingError(t *testing.T) {
	var reads, mapped atomic.Int32
	hookStore(t, func(_ context.Context, name string) error {
		if strings.Contains(name, "/run-") && reads.Add(1) < 3 {
			return errors.New("503")
		}
		return nil
	})
	job := data.MapReduce("words", func(ctx context.Context, line string, emit func(string, int)) error {
		mapped.Add(1)
		return countWords(ctx, line, emit)
	}, sum)
	wantRows(t, sdktest.Run(t, job, data.List("a b a")), "[{a 2} {b 1}]")
	if mapped.Load() != 1 || reads.Load() != 3 {
		t.Errorf("%d calls of the mapper, and %d reads", mapped.Load(), reads.Load())
	}
}

// The clock is simulated, so the time counts round trips.
func TestReduce_ReadsManyRunsConcurrentlyAndInOrder(t *testing.T) {
	dir := hookStore(t, func(context.Context, string) error { time.Sleep(20 * time.Millisecond); return nil })
	var text strings.Builder
	for i := range 270 {
		fmt.Fprintf(&text, "%03d\n", i)
	}
	in := data.Lines(texts(t, map[string]string{"a": text.String()}))
	in.SplitBytes = 4
	var began time.Time
	job := data.MapReduce("all", func(_ context.Context, line string, emit func(string, string)) error { emit("", line); return nil },
		func(_ context.Context, _ string, lines iter.Seq[string]) (all string, _ error) {
			if trips := time.Since(began) / (20 * time.Millisecond); trips > 30 {
				t.Errorf("the reducer started after %d round trips", trips)
			}
			for line := range lines {
				all += line + "\n"
			}
			return all, nil
		})
	table, err := run(t, job, in, before("all.reduce", func() {
		began = time.Now()
		for _, path := range filesBelow(t, dir) {
			if strings.Contains(path, "/run-3-") { // one that goes through a temporary file
				_ = os.Remove(path)
			}
		}
	}), nil)
	if err != nil {
		t.Fatal(err)
	}
	wantRows(t, table, "[{ "+text.String()+"}]")
}
