package data_test

import (
	"bytes"
	"context"
	"path"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/fanfold/fanfold/sdk"
	"github.com/fanfold/fanfold/sdk/data"
)

// withoutCheck runs the steps "stage" and "survey" as a worker of release 0.8 does.
func withoutCheck(ctx context.Context, input []byte, next sdk.Handler) ([]byte, error) {
	if path.Base(sdk.Info(ctx).Step) == "survey" { // it only finds the directories
		return []byte(`[{"name":"day=1/region=a/part-00000.txt","size":0}]`), nil
	}
	return next(ctx, bytes.ReplaceAll(input, []byte(`"check":`), []byte(`"unknown":`)))
}

// withNothingPrepared answers the step "prepare" as a worker of release 0.8 does for a flat export.
func withNothingPrepared(ctx context.Context, input []byte, next sdk.Handler) ([]byte, error) {
	result, err := next(ctx, input)
	if path.Base(sdk.Info(ctx).Step) == "prepare" {
		result = []byte("[]")
	}
	return result, err
}

func TestExport_ChecksTheRowsThatAnOldWorkerHasNot(t *testing.T) {
	for name, old := range map[string]sdk.Interceptor{"prepare": withNothingPrepared, "check": withoutCheck} {
		t.Run(name, func(t *testing.T) {
			onSite(t, func(s site) {
				s.gatedWorker(old)
				s.wantLateCheck(func(in data.Route[regionSale]) exportJob { return startExport(s, flatSales, in) })
				s.wantLateCheck(func(in data.Route[regionSale]) exportJob {
					return startExport(s, replacedSales, in.Replacing("1"))
				})
			})
		})
	}
}

func (s site) wantLateCheck(export func(data.Route[regionSale]) exportJob) {
	dir := s.TempDir()
	out := clockedBucket(dir, 0)
	run := func(text, last string) error {
		var rows []regionSale
		for _, text := range []string{text, text, text, text, text, last} { // more than one attempt checks
			rows = append(rows, regionSale{1, "a", text})
		}
		return s.outcome(export(data.List(rows...).To(out)))
	}
	s.must(run("old", "old"))
	want := contents(s.T, dir)
	if len(want) != 7 {
		s.Errorf("got the files %q, want six parts and _SUCCESS", want)
	}
	wantError(s.T, run("new", "a line\nbreak"), "part-00005.txt: row 1: it has a line ending")
	got := contents(s.T, dir)
	for name, content := range got {
		if strings.Contains(content, "new") || strings.HasSuffix(name, ".txt-00") {
			s.Errorf("got %s with %q, want neither new rows nor a marker", name, content)
		}
		if strings.HasPrefix(name, ".") {
			delete(got, name)
		}
	}
	got["_SUCCESS"] = "" // it may be missing
	if diff := cmp.Diff(want, got); diff != "" {
		s.Errorf("the parts have changed (-want +got):\n%s", diff)
	}
}

// countedCell counts how often it is encoded.
type countedCell int

var cellsEncoded atomic.Int64

func (countedCell) MarshalText() ([]byte, error) {
	cellsEncoded.Add(1)
	return []byte("cell"), nil
}

func TestExport_EncodesARowTwiceOnlyForABucket(t *testing.T) {
	type row struct {
		Day  int
		Cell countedCell
	}
	rows := data.Map("cells", func(_ context.Context, day int, emit func(row)) error {
		emit(row{Day: day})
		return nil
	})
	flat := rows.WrittenRows(data.AsCSV)
	byDay := rows.WrittenRows(data.AsCSV, "day")
	onSite(t, func(s site) {
		for _, export := range []*sdk.Workflow[data.Route[int], []data.File]{flat, byDay} {
			for out, want := range map[string]int64{s.TempDir(): 2, clockedBucket(s.TempDir(), 0): 4} {
				cellsEncoded.Store(0)
				finished(s, export, data.List(1, 2).To(out))
				if got := cellsEncoded.Load(); got != want {
					s.Errorf("%s to %s: got %d encodings of two rows, want %d", export.Name(), out, got, want)
				}
			}
		}
	}, flat, byDay)
}

func TestExport_NamesTheKeyOfAPlainRow(t *testing.T) {
	sorted := data.Sort("sorted", func(_ context.Context, text string, emit func(string, regionSale)) error {
		emit("the key", regionSale{1, "a", text})
		return nil
	})
	flat := sorted.WrittenRows(data.AsLines)
	byDay := sorted.WrittenRows(data.AsLines, "day")
	onSite(t, func(s site) {
		in := data.List("a\ttab").To(clockedBucket(s.TempDir(), 0))
		wantError(s.T, s.outcome(startExport(s, byDay, in)), `/day=1/part-00000.txt: row 1, of key "the key": `)
		wantError(s.T, s.outcome(startExport(s, flat, in)), `/part-00000.txt: row 1, of key "the key": `)
	}, flat, byDay)
}
