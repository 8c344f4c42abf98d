//go:build full

package data_test

import (
	"context"
	"fmt"
	"io"
	"io/fs"
	"iter"
	"math"
	"os"
	"path/filepath"
	"runtime"
	"runtime/debug"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/fanfold/fanfold/sdk/data"
	"github.com/fanfold/fanfold/sdk/sdktest"
)

func TestPrint_NeedsNoGoTypesOfShortForms(t *testing.T) {
	store(t)
	printsAsWritten(t, int8(-3), "a,b", "")
	printsAsWritten(t, uint64(math.MaxUint64), 0.1, 1e6, -2.5e30)
	printsAsWritten(t, float32(0.1), float32(0.1))
	printsAsWritten(t, -1.5, []byte("raw"))
	printsAsWritten(t, true, []string{"a", "b"}, nil)
	printsAsWritten(t, "k", []int{3, -4})
	printsAsWritten(t, "k", []int64{3, -4})
	printsAsWritten(t, "k", uint16(7))
	printsAsWritten(t, "only", struct{}{})
	printsAsWritten(t, time.Unix(1e9, 5).UTC(), true)
}

// The remaining tests need large inputs.

func TestReuse_MapsOnlyWhatHasChanged(t *testing.T) {
	at := store(t)
	dir, want := books(t, 200, 10)
	var lines atomic.Int64
	run := func(why, version string, most int64) {
		t.Helper()
		lines.Store(0)
		got := rowsOf(t, sdktest.Run(t, mapped(&lines, data.Reuse{Version: version}), data.Lines(dir)))
		if diff := cmp.Diff(want, got); diff != "" {
			t.Errorf("%s (-want +got):\n%s", why, diff)
		}
		if n := lines.Load(); n > most || (n == 0 && most > 0) {
			t.Errorf("%s: %d lines were mapped, want at most %d", why, n, most)
		}
	}
	const all = 300_000
	run("at first", "1", all)
	run("nothing has changed", "1", 0)
	change := func(name, word string) {
		t.Helper()
		if err := os.WriteFile(filepath.Join(dir, name), []byte(strings.Repeat(word+"\n", 7)), 0o644); err != nil {
			t.Fatal(err)
		}
		want[word] += 7
	}
	change("new.txt", "new")
	run("a new file", "1", all/5)
	delete(want, "word100")
	change("100.txt", "word101")
	run("a file that is another", "1", all/5)
	if err := os.Remove(filepath.Join(dir, "007.txt")); err != nil {
		t.Fatal(err)
	}
	delete(want, "word7")
	run("a file less", "1", all/5)
	run("another version", "2", all)
	run("the first version again", "1", 0)

	harmed := 0
	err := filepath.WalkDir(filepath.Join(at, "reuse"), func(path string, _ fs.DirEntry, err error) error {
		if err == nil && strings.Contains(filepath.Base(path), "-") && harmed < 1000 {
			harmed++
			return os.Truncate(path, 100)
		}
		return err
	})
	if err != nil || harmed == 0 {
		t.Fatal(harmed, err)
	}
	run("what was kept is damaged", "1", all*3)
	run("after that", "1", all*3)
	run("and then", "1", 0)
}

// TestStreaming_SpillsAndMapsAgain has lines that repeat and lines that do not, and little memory.
func TestStreaming_SpillsAndMapsAgain(t *testing.T) {
	dir := store(t)
	defer debug.SetMemoryLimit(debug.SetMemoryLimit(-1))
	var b strings.Builder
	for i := range 150_000 {
		fmt.Fprintf(&b, "%d\nsame\n", i*7919%140_000)
		if i > 100_000 {
			fmt.Fprintf(&b, "%d.\n", i)
		}
	}
	tight := func(_ context.Context, in io.Reader, out io.Writer) error {
		defer debug.SetMemoryLimit(debug.SetMemoryLimit(12 << 20)) // a third of it is the least that a task gets
		_, err := io.Copy(out, in)
		return err
	}
	lost := false
	reducer := func(_ context.Context, in io.Reader, out io.Writer) error {
		runs, _ := filepath.Glob(filepath.Join(dir, "jobs/*/*/tmp/run-*"))
		if !lost {
			lost = os.Truncate(runs[0], 200_000) == nil
		}
		_, _ = io.Copy(out, in) // like a process, it does not notice that its input was cut short
		return nil
	}
	if got := streamed(t, data.Pipeline{Mapper: tight, Reducer: data.Stage{Filter: reducer}}, b.String(), 1<<30); got != systemSort(t, b.String()) || !lost {
		t.Errorf("%d bytes of %d; a file was damaged: %v", len(got), b.Len(), lost)
	}
}

func TestCombine_KeepsNoMemoryOfTheMapper(t *testing.T) {
	store(t)
	defer debug.SetMemoryLimit(debug.SetMemoryLimit(96 << 20))
	job := data.MapReduce("latest", func(_ context.Context, n int, emit func(int, []byte)) error {
		for i := range n {
			v := make([]byte, 100_000)
			v[0] = 1
			emit(i, v)
			emit(-1, v[:1])
		}
		var m runtime.MemStats
		runtime.GC()
		if runtime.ReadMemStats(&m); m.HeapAlloc > 140<<20 {
			t.Errorf("the heap has %d MiB", m.HeapAlloc>>20)
		}
		return nil
	}, func(_ context.Context, _ int, values iter.Seq[[]byte]) (all []int, _ error) {
		for v := range values {
			all = append(all, int(v[0]))
		}
		return all, nil
	}).Combine(func(a, b []byte) []byte { a[0] += b[0]; return a })
	if got := fmt.Sprint(allRows(t, sdktest.Run(t, job, data.List(6*256+7)))[:2]); got != "[{-1 [7]} {0 [1]}]" {
		t.Errorf("the table begins with %s", got)
	}
}
