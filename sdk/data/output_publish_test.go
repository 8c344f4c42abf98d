package data_test

import (
	"context"
	"errors"
	"fmt"
	"iter"
	"maps"
	"os"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/fanfold/fanfold/sdk"
	"github.com/fanfold/fanfold/sdk/data"
	"github.com/fanfold/fanfold/sdk/sdktest"
)

type edition struct {
	Day  int
	Text string
}

// editions has a partition for each item, with a row for each of two days.
var editions = data.Map("editions", func(_ context.Context, text string, emit func(edition)) error {
	emit(edition{1, text})
	emit(edition{2, text})
	return nil
})

// editionIn describes what a job reads from an export of editions.
func (s site) editionIn(folder string) string {
	job, err := words.Submit(s.Context(), s.client, data.Lines(folder), sdk.NoRetry())
	if err != nil {
		return err.Error()
	}
	table, err := job.Await(s.Context())
	if err != nil && strings.Contains(err.Error(), "is running or has failed") {
		return "marked"
	} else if err != nil {
		return err.Error()
	}
	counts := rowsOf(s.T, table)
	return fmt.Sprintf("%d old, %d new", counts["old"], counts["new"])
}

// watchedStore is a store without renames. It calls its hook before each operation.
type watchedStore struct {
	data.Store
	hook func(operation, name string) error
}

func watchStore(dir string, hook func(operation, name string) error) (folder string) {
	data.Register("watched", func(address string) (data.Store, error) {
		s, err := data.Open(dir + strings.TrimPrefix(address, "watched://bucket"))
		return watchedStore{s, hook}, err
	})
	return "watched://bucket/out"
}

func (s watchedStore) Create(ctx context.Context, name string) (data.Writer, error) {
	if err := s.hook("change", name); err != nil {
		return nil, err
	}
	return s.Store.Create(ctx, name)
}

func (s watchedStore) Remove(ctx context.Context, name string) error {
	if err := s.hook("change", name); err != nil {
		return err
	}
	return s.Store.Remove(ctx, name)
}

func (s watchedStore) List(ctx context.Context, prefix string) iter.Seq2[data.Entry, error] {
	if err := s.hook("list", prefix); err != nil {
		return func(yield func(data.Entry, error) bool) { yield(data.Entry{}, err) }
	}
	return s.Store.List(ctx, prefix)
}

func TestExport_ThatStopsAtAnyChangeIsNeverReadAsAMixture(t *testing.T) {
	onSite(t, func(s site) {
		_, old := finished(s, editions, data.List("old", "old", "old"))
		_, next := finished(s, editions, data.List("new", "new"))
		var left atomic.Int64
		out := watchStore(s.TempDir(), func(operation, _ string) error {
			if operation == "change" && left.Add(-1) < 0 {
				return errors.New("the store is down")
			}
			return nil
		})
		seen := map[string]bool{}
		for changes, done := int64(0), false; !done; changes++ {
			left.Store(1000)
			_, err := old.WriteRows(s.Context(), out, data.AsLines)
			s.must(err)
			left.Store(changes)
			_, err = next.WriteRows(s.Context(), out, data.AsLines)
			done = err == nil
			seen[s.editionIn(out)] = true
		}
		if !maps.Equal(seen, map[string]bool{"6 old, 0 new": true, "marked": true, "0 old, 4 new": true}) {
			s.Errorf("the readers got %v", seen)
		}
	}, editions)
}

func TestExport_ThatFailsKeepsThePreviousOne(t *testing.T) {
	onSite(t, func(s site) {
		for _, start := range exportForms {
			for out, dir := range destinations(s.T, nil) {
				s.must(s.outcome(start(s, out, "old")))
				wantError(s.T, s.outcome(start(s, out, "two\nlines")), "it has a line ending")
				settle()
				s.wantExport(dir, "old")
				s.must(s.outcome(start(s, out, "new")))
				if left := filesBelow(s.T, dir); len(left) != 3 {
					s.Errorf("the exports have left %q", left)
				}
			}
		}
	}, flatSales, replacedSales)
}

func TestSource_ListsAgainIfAnExportEndsMeanwhile(t *testing.T) {
	dir := texts(t, map[string]string{"out/part-00000.txt": "new", "out/.new-part-00000.txt-00": ""})
	out := watchStore(dir, func(_, name string) error {
		if name == "out/.new-part-00000.txt-00" && os.Remove(dir+"/"+name) == nil {
			return os.WriteFile(dir+"/out/part-00001.txt", []byte("new"), 0o644)
		}
		return nil
	})
	if got := read(t, data.Lines(out)); got[`"new"`] != 2 {
		t.Errorf("read %v", got)
	}
}

func TestSource_TellsAReplacedPartFromOneThatGrows(t *testing.T) {
	store(t)
	out := texts(t, map[string]string{"part-00000.txt": "a\n"})
	source, err := data.Lines(out).Listed(t.Context(), 0)
	if err := errors.Join(err, os.WriteFile(out+"/part-00000.txt", []byte("a\nb\n"), 0o644)); err != nil {
		t.Fatal(err)
	}
	if err := try(t, source); err != nil {
		t.Error(err)
	}
	sdktest.Run(t, inOrder.Written(data.AsLines), data.List("a", "c").To(out))
	wantError(t, try(t, source), "the file has changed")
}

func TestSource_SkipsTheBadRecordsOfAnExport(t *testing.T) {
	store(t)
	type row struct{ Day, N int }
	copied := data.Map("copy", func(_ context.Context, r row, emit func(row)) error { emit(r); return nil })
	in := data.CSV[row](texts(t, map[string]string{"a": "day,n\n1,2\n1,x\n"})).SkipBad(data.BadRecords{Max: 1})
	out := t.TempDir()
	files := sdktest.Run(t, copied.ReplacedRows(data.AsJSONLines, "day"), in.To(out).Replacing("1"))
	got := read(t, data.JSONLines[row](out))
	if files[0].Path != out+"/day=1/part-00000.jsonl" {
		t.Errorf("the directory is not spelled like the argument: %s", files[0].Path)
	}
	if len(files) != 2 || files[1].Skipped != 1 || !maps.Equal(got, map[string]int{`{"Day":1,"N":2}`: 1}) {
		t.Errorf("read %v from %+v", got, files)
	}
}
