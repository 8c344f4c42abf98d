package backupstore

import (
	"context"
	"errors"
	"strings"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/fanfold/fanfold/cmd/fanfold/internal/exit"
	"github.com/fanfold/fanfold/fsm"
)

// followAndRollBack backs up ten entries continuously, and then returns the cluster to the third.
// It returns the state hash before that.
func (w *world) followAndRollBack() string {
	stop := w.follow(time.Hour, 5)
	hash := w.work(9)
	stop()
	older, err := fsm.Open(vfs.NewMem(), "state", quiet)
	w.must(errors.Join(err, w.machine.Close()))
	w.machine = older
	w.log = w.log[:3]
	for _, c := range w.log {
		_, err := older.Apply([]fsm.LogEntry{{Index: c.Index, Term: c.Term, Data: c.Data}})
		w.must(err)
	}
	return hash
}

func TestReplay_RejectsChangesFromBeforeARollback(t *testing.T) {
	for _, entries := range []int{1, 2} { // inside a segment, and between two
		inWorld(t, func(w *world) {
			w.followAndRollBack()
			want := w.work(entries)
			_, err := w.repo.Take(w.t.Context(), w, "")
			w.must(err)
			_, err = w.restore(time.Time{})
			code, hint := exit.Of(err)
			if code != exit.Corruption || !strings.Contains(err.Error(), "rolled back") {
				w.t.Fatalf("exit code %d, %v", code, err)
			}
			until, err := time.Parse(time.RFC3339, strings.Fields(hint)[1])
			w.must(err)
			w.restores(want, until)
		})
	}
}

func TestReplay_ContinuesALaterBackupOfALaggingNode(t *testing.T) {
	inWorld(t, func(w *world) {
		want := w.followAndRollBack()
		w.work(0)
		_, err := w.repo.Take(w.t.Context(), w, "")
		w.must(err)
		w.restores(want, time.Time{})
	})
}

func TestFollow_StopsIfARolledBackClusterHasOvertakenTheRepository(t *testing.T) {
	inWorld(t, func(w *world) {
		want := w.followAndRollBack()
		w.work(12)
		ctx, cancel := context.WithTimeout(w.t.Context(), time.Minute)
		defer cancel()
		err := (&Follower{Repository: w.repo, From: w, Every: time.Hour, Keep: 5}).Run(ctx)
		if code, _ := exit.Of(err); code != exit.Conflict || !strings.Contains(err.Error(), "rolled back") {
			w.t.Errorf("the follower ended with %v", err)
		}
		w.restores(want, time.Time{})
	})
}
