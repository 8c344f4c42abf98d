package engine

import (
	"errors"
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"github.com/fanfold/fanfold/dag/subcode"
	"github.com/fanfold/fanfold/fsm"
	"github.com/fanfold/fanfold/fsm/fsmpb"
)

// oldWorld is a term that starts on the state of an old release. That has a worker with one running
// task and one free slot, and a job whose start falls due a minute later.
type oldWorld struct {
	*world
	running, delayed fsm.JobID
	stoppedMS        int64 // the time of the old release's last entry
}

func atEveryOldVersion(t *testing.T, test func(*testing.T, oldWorld)) {
	for version := uint32(1); version < MinVersion; version++ {
		t.Run(fmt.Sprint("version ", version), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				now := time.Now().UnixMilli()
				running := job(single(t, "a"), `1`)
				delayed := job(single(t, "a"), `2`)
				delayed.NotBeforeMs = now + time.Minute.Milliseconds()
				cmds := []*fsmpb.Command{
					fsm.FinishUpgrade(version),
					{Kind: &fsmpb.Command_OpenSession{OpenSession: openCommand(2, "a")}},
				}
				cmds = append(cmds, submissions([]*fsmpb.SubmitJob{running, delayed})...)
				w := oldWorld{
					world:     newWorldAfter(t, Config{}, cmds...),
					running:   fsm.JobID(running.Job),
					delayed:   fsm.JobID(delayed.Job),
					stoppedMS: now,
				}
				w.quiet()
				test(t, w)
			})
		})
	}
}

func (w oldWorld) finishUpgrade() {
	w.t.Helper()
	if _, err := w.eng.FinishUpgrade(w.ctx()); err != nil {
		w.t.Fatal(err)
	}
}

func wantSuspended(t *testing.T, what string, err error) {
	t.Helper()
	refusal, ok := errors.AsType[*fsm.Refusal](err)
	if !ok || refusal.Subcode != subcode.UpgradeUnfinished {
		t.Errorf("%s: got %v, want the subcode %s", what, err, subcode.UpgradeUnfinished)
	}
}

func TestMinVersion_ASuspendedEngineWritesNothingByItself(t *testing.T) {
	atEveryOldVersion(t, func(t *testing.T, w oldWorld) {
		time.Sleep(time.Hour)
		synctest.Wait()
		if n := w.eng.Stats().Entries - w.before; n != 0 {
			t.Errorf("got %d entries, want none", n)
		}
		if _, err := w.eng.ReadIndex(w.ctx()); err != nil {
			t.Errorf("a read: %v", err)
		}
	})
}

func TestMinVersion_NoTimerFiresUnderTheOldRules(t *testing.T) {
	atEveryOldVersion(t, func(t *testing.T, w oldWorld) {
		time.Sleep(time.Hour)
		finished := false
		w.log.mu.Lock()
		w.log.onPropose = decoded(func(e *fsmpb.Entry) {
			if !finished && e.NowMs != w.stoppedMS {
				t.Errorf("an entry before the end of the upgrade has the time %d, want %d", e.NowMs, w.stoppedMS)
			}
			finished = finished || e.Commands[0].GetFinishUpgrade() != nil
		})
		w.log.mu.Unlock()
		if _, err := w.eng.HashState(w.ctx()); err != nil {
			t.Fatal(err)
		}
		w.finishUpgrade()
		synctest.Wait()
		v := w.m.View()
		defer v.Close()
		if got, want := v.NowMS(), time.Now().UnixMilli(); got != want {
			t.Errorf("after the upgrade, the state has the time %d, want %d", got, want)
		}
	})
}

func TestMinVersion_WorkIsRejectedForNow(t *testing.T) {
	atEveryOldVersion(t, func(t *testing.T, w oldWorld) {
		_, _, err := w.eng.Submit(w.ctx(), []*fsmpb.SubmitJob{job(single(t, "a"), `3`)})
		wantSuspended(t, "a submission", err)
		_, err = w.eng.PauseQueue(w.ctx(), "default", "default")
		wantSuspended(t, "a change of a queue", err)
		_, _, err = w.eng.OpenStream(w.ctx(), Hello{Session: 1})
		wantSuspended(t, "resuming a session", err)
		_, err = w.eng.OpenSender(w.ctx(), 1)
		wantSuspended(t, "a report", err)
		wantSuspended(t, "the end of a disk pause", w.eng.SetDiskPause(w.ctx(), false))
		if n := w.eng.Stats().Entries - w.before; n != 0 {
			t.Errorf("got %d entries, want none", n)
		}
	})
}

// A node of the old release would stop at such a command after a rollback.
func TestMinVersion_AnAllowedCommandStillWaitsForItsVersion(t *testing.T) {
	atEveryOldVersion(t, func(t *testing.T, w oldWorld) {
		err := w.eng.SetNodeRemoved(w.ctx(), "n2", true)
		if w.m.Version() < fsm.VersionRemovedNodes {
			wantSuspended(t, "revoking a node", err)
		} else if err != nil {
			t.Errorf("revoking a node: %v", err)
		}
	})
}

func TestMinVersion_TheSuspensionIsNotSilenceOfAWorker(t *testing.T) {
	atEveryOldVersion(t, func(t *testing.T, w oldWorld) {
		time.Sleep(time.Hour)
		w.finishUpgrade()
		time.Sleep(time.Second)
		w.endTerm() // the next leader knows only the stored silence
		w.begin()
		time.Sleep(time.Second)
		s, welcome, err := w.eng.OpenStream(w.ctx(), Hello{Session: 1})
		if err != nil || !welcome.Resumed {
			t.Fatalf("the session was not resumed: %v", err)
		}
		report(t, s, `0`, grants(t, s, 2)...)
		synctest.Wait()
		for _, id := range []fsm.JobID{w.running, w.delayed} {
			if state := w.job(id).State; state != fsm.JobSuccess {
				t.Errorf("job %v is %v, want %v", id, state, fsm.JobSuccess)
			}
		}
	})
}

func TestMinVersion_AWorkerThatIsGoneGetsNoOverdueJob(t *testing.T) {
	atEveryOldVersion(t, func(t *testing.T, w oldWorld) {
		time.Sleep(time.Hour)
		w.finishUpgrade()
		synctest.Wait()
		leases, err := w.m.SessionLeases(1)
		if err != nil || len(leases) != 1 {
			t.Errorf("got the leases %v and %v, want only that of the running task", leases, err)
		}
	})
}
