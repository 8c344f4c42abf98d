package store

import (
	"context"
	"math/rand/v2"
	"slices"
	"sync"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/fanfold/fanfold/fsm/internal/rarekeyindex"
	"github.com/fanfold/fanfold/fsm/internal/record"
)

func TestSelect_AgreesWithScanBesideCommitsAndIndexing(t *testing.T) {
	s, err := Open(vfs.NewMem(), "s", Options{})
	record.Must(err)
	defer s.Close()
	ctx, stop := context.WithCancel(t.Context())
	var background sync.WaitGroup
	defer background.Wait()
	defer stop()
	background.Go(func() {
		defer stop()
		r := rand.New(rand.NewPCG(1, 2))
		for range 2000 {
			var b Buffer
			kind := []record.TimerKind{record.TimerBackoff, record.TimerPurgeJob}[r.IntN(2)]
			b.SetLast(record.KeyTimer(r.Int64N(20), kind, record.TaskRef{}), nil)
			b.Delete(record.KeyTimer(r.Int64N(20), record.TimerBackoff, record.TaskRef{}))
			record.Must(s.Commit(&b))
		}
	})
	background.Go(func() {
		for ctx.Err() == nil {
			_ = s.IndexRareKeys(ctx) // it fails only when ctx is done
		}
	})
	collect := func(to *[]int64) func(key, _ []byte) bool {
		return func(key, _ []byte) bool {
			if due, kind, _ := record.ParseTimer(key); kind == record.TimerBackoff {
				*to = append(*to, due)
			}
			return true
		}
	}
	timers := Selection{Low: []byte{record.TagTimer}, High: []byte{record.TagTimer + 1}, Classes: rarekeyindex.TaskTimers}
	for last := false; !last; {
		last = ctx.Err() != nil
		snapshot, err := s.Snapshot()
		record.Must(err)
		var got, want []int64
		snapshot.Scan(timers.Low, timers.High, collect(&want))
		snapshot.Select(timers, collect(&got))
		record.Must(snapshot.Close())
		if !slices.Equal(got, want) {
			t.Fatalf("got %v, want %v", got, want)
		}
	}
}
