package data_test

import (
	"bytes"
	"context"
	"iter"
	"path"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/fanfold/fanfold/sdk"
	"github.com/fanfold/fanfold/sdk/data"
	blobs "github.com/fanfold/fanfold/sdk/data/internal/store"
)

// slowness is how long a slow host needs. It is below the lease, so only a copy can overtake it.
const slowness = 5 * time.Minute

func TestCopySlow_OvertakesAHungReducer(t *testing.T) {
	var hung atomic.Bool
	counted := data.MapReduce("counted", func(_ context.Context, word string, emit func(string, int)) error {
		emit(word, 1)
		return nil
	}, func(ctx context.Context, word string, ones iter.Seq[int]) (int, error) {
		if word == "a" && !hung.Swap(true) {
			<-ctx.Done()
		}
		return len(slices.Collect(ones)), ctx.Err()
	}, sdk.CopySlow()).Partitions(4)
	onSite(t, func(s site) {
		began := time.Now()
		_, table := finished(s, counted, data.List(strings.Fields("a b c d e f g h a")...))
		if rows := rowsOf(s.T, table); len(rows) != 8 || rows["a"] != 2 || time.Since(began) >= slowness {
			s.Errorf("got %v after %v", rows, time.Since(began))
		}
	}, counted)
}

// laggingStore is a bucket in which one write of the last part is slow. As with a request that has
// left the process, a cancellation does not stop that write.
type laggingStore struct {
	data.Store
	armed *atomic.Bool
}

// laggingWriter keeps its content in memory, where no export can clean it up.
type laggingWriter struct {
	bytes.Buffer
	store data.Store
	name  string
	lag   time.Duration
}

func (s laggingStore) Create(ctx context.Context, name string) (data.Writer, error) {
	if path.Base(name) == "part-00003.txt" && s.armed.Swap(false) {
		return &laggingWriter{store: s.Store, name: name, lag: slowness}, nil
	}
	return s.Store.Create(ctx, name)
}

func (w *laggingWriter) Commit(durable bool) error {
	time.Sleep(w.lag)
	return blobs.WriteFile(context.Background(), w.store, w.name, w.Bytes(), durable)
}

func (*laggingWriter) Abort() {}

// slowCell is slow to encode once.
type slowCell string

var isCellSlow atomic.Bool

func (c slowCell) MarshalText() ([]byte, error) {
	if c == "old-last" && isCellSlow.Swap(false) {
		time.Sleep(slowness)
	}
	return []byte(c[:3]), nil
}

func TestCopySlow_LoserOfAnExportChangesNothing(t *testing.T) {
	written := data.Map("copied", func(_ context.Context, text string, emit func(slowCell)) error {
		emit(slowCell(text))
		return nil
	}, sdk.CopySlow()).WrittenRows(data.AsLines)
	onSite(t, func(s site) {
		for out, dir := range destinations(s.T, nil) {
			isCellSlow.Store(true)
			began := time.Now()
			finished(s, written, data.List("old", "old", "old", "old-last").To(out))
			if took := time.Since(began); took >= slowness || isCellSlow.Load() {
				s.Errorf("no copy has overtaken the slow task in %v", took)
			}
			finished(s, written, data.List("new", "new", "new", "new").To(out))
			time.Sleep(slowness)
			got := s.editionIn(out)
			if files := filesBelow(s.T, dir); got != "0 old, 4 new" || len(files) != 5 {
				s.Errorf("the exports have left %s in %q", got, files)
			}
		}
	}, written)
}

// cutOffStore is a bucket that calls cutOff when the first part is created, and afterward rechecks
// that write as a store does that has waited.
type cutOffStore struct {
	data.Store
	cutOff  func() bool
	allowed chan bool
}

func (s cutOffStore) Create(ctx context.Context, name string) (data.Writer, error) {
	if name == "part-00000.txt" && s.cutOff() {
		allowed, err := blobs.MayStillChange(context.WithoutCancel(ctx))
		s.allowed <- allowed || err != nil
	}
	return s.Store.Create(ctx, name)
}

func TestExport_ForbidsTheDelayedChangeOfATaskThatHasMoved(t *testing.T) {
	flat := editions.Written(data.AsLines)
	for _, moves := range []bool{false, true} {
		onSite(t, func(s site) {
			worker := s.cluster.StartWorker(sdk.WorkerConfig{}, flat)
			var happened atomic.Bool
			bucket := cutOffStore{allowed: make(chan bool, 1), cutOff: func() bool {
				first := !happened.Swap(true)
				if first && moves {
					worker.Isolate()
					s.cluster.StartWorker(sdk.WorkerConfig{}, flat)
					time.Sleep(slowness)
					worker.Rejoin()
				}
				return first
			}}
			var err error
			bucket.Store, err = data.Open(s.TempDir())
			s.must(err)
			data.Register("cutoff", func(string) (data.Store, error) { return bucket, nil })
			s.must(s.outcome(startExport(s, flat, data.List("a").To("cutoff://out"))))
			if allowed := <-bucket.allowed; allowed == moves {
				s.Errorf("the task has moved: %v; its change is allowed: %v", moves, allowed)
			}
		})
	}
}

func TestExport_ForbidsADelayedChangeAfterATakeover(t *testing.T) {
	flat := editions.Written(data.AsLines)
	onSite(t, func(s site) {
		_, table := finished(s, editions, data.List("new"))
		dir := s.TempDir()
		var happened atomic.Bool
		bucket := cutOffStore{allowed: make(chan bool, 1), cutOff: func() bool {
			if happened.Swap(true) || dropClaims(dir) != nil {
				return false
			}
			_, err := table.Write(s.Context(), "cutoff://out", data.AsLines)
			return err == nil
		}}
		var err error
		bucket.Store, err = data.Open(dir)
		s.must(err)
		data.Register("cutoff", func(string) (data.Store, error) { return bucket, nil })
		wantError(s.T, s.outcome(startExport(s, flat, data.List("old").To("cutoff://out"))), "has taken over")
		if <-bucket.allowed {
			s.Error("the change is still allowed")
		}
	}, flat)
}

func TestExport_LateCommitMarksOnlyALaterOutput(t *testing.T) {
	flat := editions.Written(data.AsLines)
	for later, want := range map[string]string{"": "8 old, 0 new", "job": "marked", "Write": "marked"} {
		onSite(t, func(s site) {
			dir := s.TempDir()
			var armed atomic.Bool
			armed.Store(true)
			data.Register("lagging", func(address string) (data.Store, error) {
				inner, err := data.Open(dir + strings.TrimPrefix(address, "lagging://bucket"))
				return laggingStore{inner, &armed}, err
			})
			const out = "lagging://bucket/out"
			next := data.List("new", "new", "new", "new")
			frozen := s.cluster.StartWorker(sdk.WorkerConfig{}, flat)
			job := startExport(s, flat, data.List("old", "old", "old", "old").To(out))
			time.Sleep(time.Minute)
			frozen.Isolate()
			s.cluster.StartWorker(sdk.WorkerConfig{}, flat)
			s.must(s.outcome(job))
			switch later {
			case "job":
				s.must(s.outcome(startExport(s, flat, next.To(out))))
			case "Write":
				_, table := finished(s, editions, next)
				_, err := table.Write(s.Context(), out, data.AsLines)
				s.must(err)
			}
			time.Sleep(slowness)
			if got := s.editionIn(out); got != want {
				s.Errorf("with the later export %q, a reader gets %s", later, got)
			}
		})
	}
}
