package engine

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/fanfold/fanfold/fsm"
)

func (w *world) upgrade() {
	w.t.Helper()
	if _, err := w.eng.FinishUpgrade(w.ctx()); err != nil {
		w.t.Fatal(err)
	}
}

// After a worker process has died, tasks go to its replacement.
func TestSession_WhoseConnectionHasEndedIsGrantedNothing(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, Config{})
		w.upgrade()
		dead := w.connect(2, "a")
		w.submit(job(single(t, "a"), `1`))
		held := grants(t, dead, 1)[0]
		dead.Detach()
		w.quiet()
		w.submit(job(single(t, "a"), `2`))
		begin := time.Now()
		alive := w.connect(2, "a")
		if g := grants(t, alive, 1)[0]; g.Crashes != 0 || time.Since(begin) != 0 {
			t.Errorf("the new job came after %v: %+v", time.Since(begin), g)
		}
		again := grants(t, alive, 1)[0]
		if d := time.Since(begin); again.Task != held.Task || again.Crashes != 1 || d < reconnectGrace || d > reconnectGrace+2*livenessEvery {
			t.Errorf("what the dead one held came after %v: %+v", d, again)
		}
	})
}

// A node that runs an older binary would stop at SetConnected.
func TestSession_InAnOldClusterEndsWithItsConnection(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, Config{})
		dead := w.connect(1, "a")
		w.quiet()
		dead.Detach()
		w.quiet()
		if n := w.eng.Stats().Entries; n != w.before || w.m.Version() != 1 {
			t.Errorf("something was written in a cluster at version %d", w.m.Version())
		}
		time.Sleep(reconnectGrace + 2*livenessEvery)
		if c := w.counters(); c.SessionsLost != 1 {
			t.Errorf("%+v", c)
		}
	})
}

func TestSession_ThatIsBackInTimeLosesNothing(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, Config{})
		w.upgrade()
		s := w.connect(2, "a")
		w.submit(job(single(t, "a"), `1`))
		held := grants(t, s, 1)[0]
		for range 3 {
			s.Detach()
			w.quiet()
			w.submit(job(single(t, "a"), `2`))
			time.Sleep(reconnectGrace - livenessEvery)
			back, welcome, err := w.eng.OpenStream(w.ctx(), Hello{Session: s.Session(), Held: []fsm.Fence{held.Fence}})
			if err != nil || !welcome.Resumed || len(welcome.Drop) != 0 {
				t.Fatalf("%+v, %v", welcome, err)
			}
			report(t, back, `1`, grants(t, back, 1)...) // what came meanwhile
			s = back
		}
		report(t, s, `1`, held)
		synctest.Wait()
		if c := w.counters(); c.SessionsLost != 0 || c.Crashes != 0 || c.JobsSucceeded != 4 {
			t.Errorf("%+v", c)
		}
		time.Sleep(ttl / 2) // the reconnect deadline is cleared, not just extended
		if c := w.counters(); c.SessionsLost != 0 {
			t.Errorf("%+v", c)
		}
	})
}

// The session's leader may have died, and its worker may be looking for the next one.
func TestSession_ThatWentAwayBeforeTheTermHasItsTTL(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, Config{})
		w.upgrade()
		s := w.connect(1, "a")
		s.Detach()
		w.quiet()
		w.endTerm()
		w.begin()
		time.Sleep(ttl - time.Second)
		back, welcome, err := w.eng.OpenStream(w.ctx(), Hello{Session: s.Session()})
		if err != nil || !welcome.Resumed {
			t.Fatalf("%+v, %v", welcome, err)
		}
		w.submit(job(single(t, "a"), `1`))
		grants(t, back, 1)
	})
}
