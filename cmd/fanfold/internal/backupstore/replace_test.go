package backupstore

import (
	"bytes"
	"io"
	"os"
	"testing"
	"time"

	"github.com/fanfold/fanfold/cluster/backup"
	"github.com/fanfold/fanfold/cmd/fanfold/internal/exit"
)

func (w *world) wantConflict(err error, what string) {
	w.t.Helper()
	if code, _ := exit.Of(err); code != exit.Conflict {
		w.t.Errorf("%s: got %v, want a conflict", what, err)
	}
}

func TestWriteBackup_ReplacesOnlyAnEarlierBackupOfTheSameCluster(t *testing.T) {
	const name = "nightly.backup"
	take := func(w *world, ofDisk bool) error {
		h := w.now()
		if ofDisk {
			h = backup.Header{Taken: h.Taken}
		}
		_, err := w.repo.WriteBackup(w.t.Context(), name, h, func(to io.Writer) error {
			_, err := w.machine.WriteBackup(to)
			return err
		})
		return err
	}
	for _, ofDisk := range []struct{ old, next bool }{{}, {old: true}, {next: true}, {old: true, next: true}} {
		inWorld(t, func(w *world) {
			w.must(os.WriteFile(w.repo.Path(name), nil, 0o600)) // as by mktemp
			w.must(take(w, ofDisk.next))
			w.work(3)
			w.must(take(w, ofDisk.old))
			good, err := os.ReadFile(w.repo.Path(name))
			w.must(err)
			w.replaceCluster(1)
			w.wantConflict(take(w, ofDisk.next), "an earlier state")
			w.replaceCluster(2)
			w.work(5)
			w.wantConflict(take(w, ofDisk.next), "another cluster")
			if now, err := os.ReadFile(w.repo.Path(name)); err != nil || !bytes.Equal(now, good) {
				w.t.Errorf("%+v: the backup has changed: %v", ofDisk, err)
			}
		})
	}
}

func TestFollower_WaitsForALeaderButAdoptsNoOtherCluster(t *testing.T) {
	inWorld(t, func(w *world) {
		setDown := func(down bool) {
			w.mu.Lock()
			defer w.mu.Unlock()
			w.down = down
		}
		setDown(true)
		stop := w.follow(time.Hour, 5)
		w.work(60)
		setDown(false)
		want := w.work(6)
		stop()
		if got, err := w.restore(time.Time{}); err != nil || got != want {
			w.t.Errorf("got state %s, %v, want %s", got, err, want)
		}

		w.replaceCluster(2)
		setDown(true)
		time.AfterFunc(time.Minute+time.Second, func() { setDown(false) })
		err := (&Follower{Repository: w.repo, From: w, Every: time.Hour, Keep: 1}).Run(w.t.Context())
		w.wantConflict(err, "an empty cluster")
	})
}
