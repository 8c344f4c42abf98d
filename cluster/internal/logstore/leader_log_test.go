package logstore

import (
	"errors"
	"slices"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/raft"
)

// slowDisk takes a while for each write, and takes nothing any more once it has failed.
type slowDisk struct {
	raft.LogStore
	delay   atomic.Int64
	failed  atomic.Bool
	appends []int // entries of each
}

func newSlowDisk(store raft.LogStore, delay time.Duration) *slowDisk {
	d := &slowDisk{LogStore: store}
	d.delay.Store(int64(delay))
	return d
}

func (d *slowDisk) StoreLogs(logs []*raft.Log) error {
	time.Sleep(time.Duration(d.delay.Load()))
	if d.failed.Load() {
		return errDisk
	}
	d.appends = append(d.appends, len(logs))
	return d.LogStore.StoreLogs(logs)
}

// appendTo appends an entry, and says how long that took.
func appendTo(t *testing.T, l *LeaderLog, index, term uint64) time.Duration {
	t.Helper()
	start := time.Now()
	if err := l.StoreLog(&raft.Log{Index: index, Term: term}); err != nil {
		t.Fatal(err)
	}
	return time.Since(start)
}

func TestLeaderLog_WritesBesideTheFollowers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		leads := true
		disk := newSlowDisk(raft.NewInmemStore(), time.Second)
		l := NewLeaderLog(disk, func() bool { return leads }, nil)
		votes := &termStore{raft.NewInmemStore(), l}
		start := time.Now()
		passed := func(what string, want time.Duration) {
			t.Helper()
			if took := time.Since(start); took != want {
				t.Errorf("%s after %v, not %v", what, took, want)
			}
		}

		if took := appendTo(t, l, 1, 7); took != time.Second {
			t.Errorf("the first entry of a term was stored after %v: it commits what older terms have left", took)
		}
		for index := uint64(2); index <= 4; index++ {
			if took := appendTo(t, l, index, 7); took != 0 {
				t.Errorf("entry %d held the leader up for %v", index, took)
			}
			synctest.Wait() // entry 2 is being written when the others come
		}
		if committed := l.Written(4); committed != 1 {
			t.Errorf("followers hear that %d are committed, and 1 is written", committed)
		}
		var got raft.Log
		if err := l.GetLog(3, &got); err != nil || got.Index != 3 {
			t.Errorf("an entry that is on its way to the disk: %+v, %v", got, err)
		}
		if err := l.GetLog(5, &got); !errors.Is(err, raft.ErrLogNotFound) {
			t.Errorf("an entry that there is not: %v", err)
		}
		if err := l.Wait(1); err != nil {
			t.Error(err)
		}
		passed("what is written may be applied", time.Second)
		if err := l.Wait(3); err != nil {
			t.Error(err)
		}
		if committed := l.Written(4); committed != 4 {
			t.Errorf("followers hear that %d are committed, and 4 are written", committed)
		}
		passed("entry 3 may be applied", 3*time.Second)
		if want := []int{1, 1, 2}; !slices.Equal(disk.appends, want) {
			t.Errorf("appends of %v entries, want %v: what waits is written together", disk.appends, want)
		}

		appendTo(t, l, 5, 7)
		if err := votes.SetUint64([]byte("CurrentTerm"), 8); err != nil {
			t.Error(err)
		}
		passed("the term is left", 4*time.Second)
		leads = false
		appendTo(t, l, 6, 8)
		if took := appendTo(t, l, 7, 8); took != time.Second {
			t.Errorf("a follower acknowledges an entry after %v, before its disk has it", took)
		}
	})
}

func TestLeaderLog_CutsItsFrontBehindWhatIsWritten(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g, fails := guard(t, 1)
		g.LogStore = newSlowDisk(g.LogStore, time.Second)
		g.Floor, g.Applied = func() uint64 { return 4 }, func() uint64 { return 4 }
		l := NewLeaderLog(g, func() bool { return true }, nil)
		appendTo(t, l, 2, 7)
		for index := uint64(3); index <= 5; index++ {
			appendTo(t, l, index, 7)
		}
		if err := l.Wait(3); err != nil {
			t.Fatal(err)
		}
		appendTo(t, l, 6, 7)
		if err := l.DeleteRange(1, 5); err != nil || len(*fails) > 0 { // all that the disk has by now
			t.Errorf("the front is cut: %v, exit codes %v", err, *fails)
		}
		if got := bounds(t, l); got != "4-6" {
			t.Errorf("the log is %s: what is not flushed and what comes after it must stay", got)
		}
	})
}

func TestLeaderLog_AfterAFailedWriteNothingIsSaidToAnybody(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		disk, down := newSlowDisk(raft.NewInmemStore(), time.Second), make(chan struct{})
		l := NewLeaderLog(disk, func() bool { return true }, down)
		appendTo(t, l, 1, 7)
		disk.failed.Store(true)
		appendTo(t, l, 2, 7)
		if err := l.Wait(2); !errors.Is(err, errDisk) {
			t.Errorf("wait for an entry whose write failed: %v", err)
		}
		if err := l.StoreLog(&raft.Log{Index: 3, Term: 7}); !errors.Is(err, errDisk) {
			t.Errorf("the next append: %v", err)
		}
		if committed := l.Written(2); committed != 1 {
			t.Errorf("followers hear that %d are committed", committed)
		}
		left := false
		go func() {
			if err := (&termStore{raft.NewInmemStore(), l}).SetUint64([]byte("CurrentTerm"), 8); err != nil {
				t.Error(err)
			}
			left = true
		}()
		synctest.Wait()
		if left {
			t.Error("the term was left, and another leader gets answers")
		}
		close(down)
		synctest.Wait()
		if !left {
			t.Error("Raft cannot shut down")
		}
	})
}
