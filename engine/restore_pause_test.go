package engine

import (
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"github.com/fanfold/fanfold/dag/subcode"
	"github.com/fanfold/fanfold/fsm"
	"github.com/fanfold/fanfold/fsm/fsmpb"
)

// restore starts a new term on the paused state, when the delayed job is overdue.
func (w oldWorld) restore() {
	w.t.Helper()
	if err := errors.Join(w.endTerm(), w.m.PauseRestored()); err != nil {
		w.t.Fatal(err)
	}
	time.Sleep(2 * time.Minute)
	w.begin()
	w.quiet()
}

func (w oldWorld) resumeCluster() {
	w.t.Helper()
	if err := w.eng.ResumeCluster(w.ctx()); err != nil {
		w.t.Fatal(err)
	}
}

func TestRestorePause_WorkStartsAfterBothTheUpgradeAndTheResume(t *testing.T) {
	for name, steps := range map[string][2]func(oldWorld){
		"upgrade first": {oldWorld.finishUpgrade, oldWorld.resumeCluster},
		"resume first":  {oldWorld.resumeCluster, oldWorld.finishUpgrade},
	} {
		t.Run(name, func(t *testing.T) {
			atEveryOldVersion(t, func(t *testing.T, w oldWorld) {
				w.restore()
				steps[0](w)
				w.quiet()
				time.Sleep(5 * time.Minute)
				if n := w.eng.Stats().Entries - w.before; n != 0 {
					t.Errorf("got %d entries, want none", n)
				}
				if c := w.counters(); c.TimersFired != 0 || c.SessionsLost != 0 {
					t.Errorf("%d timers have fired and %d sessions are lost, want none", c.TimersFired, c.SessionsLost)
				}
				steps[1](w)
				time.Sleep(time.Second)
				s, welcome, err := w.eng.OpenStream(w.ctx(), Hello{Session: 1})
				if err != nil || !welcome.Resumed {
					t.Fatalf("the session was not resumed: %v", err)
				}
				report(t, s, `0`, grants(t, s, 2)...)
				synctest.Wait()
				if state := w.job(w.delayed).State; state != fsm.JobSuccess {
					t.Errorf("the delayed job is %v, want %v", state, fsm.JobSuccess)
				}
			})
		})
	}
}

func TestRestorePause_AdmitsOperatorsButNoWork(t *testing.T) {
	atEveryOldVersion(t, func(t *testing.T, w oldWorld) {
		w.restore()
		w.finishUpgrade()
		_, _, submitted := w.eng.Submit(w.ctx(), []*fsmpb.SubmitJob{job(single(t, "a"), `3`)})
		_, _, connected := w.eng.OpenStream(w.ctx(), Hello{Session: 1})
		_, reported := w.eng.OpenSender(w.ctx(), 1)
		for _, err := range []error{submitted, connected, reported} {
			if refusal, ok := errors.AsType[*fsm.Refusal](err); !ok || refusal.Subcode != subcode.ClusterPaused {
				t.Errorf("got %v, want the subcode %s", err, subcode.ClusterPaused)
			}
		}
		if _, err := w.eng.PauseQueue(w.ctx(), "default", "default"); err != nil {
			t.Fatal(err)
		}
		v := w.m.View()
		defer v.Close()
		if got, want := v.NowMS(), time.Now().UnixMilli(); got != want {
			t.Errorf("the operator's change has the time %d, want %d", got, want)
		}
	})
}
