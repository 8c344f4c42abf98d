package engine

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/fanfold/fanfold/dag"
	"github.com/fanfold/fanfold/fsm"
)

// After a worker process has died, tasks go to its replacement.
func TestSession_WhoseConnectionHasEndedIsGrantedNothing(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, Config{})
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

func TestSession_ThatReconnectsInTimeKeepsItsLeases(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, Config{})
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

// changeLeader ends the term, and begins the next after an outage.
func (w *world) changeLeader(outage time.Duration) {
	w.t.Helper()
	synctest.Wait()
	if err := w.endTerm(); err != nil {
		w.t.Fatal(err)
	}
	time.Sleep(outage)
	w.begin()
	synctest.Wait()
}

func (w *world) resume(h Hello) *Stream {
	w.t.Helper()
	s, welcome, err := w.eng.OpenStream(w.ctx(), h)
	if err != nil || !welcome.Resumed || len(welcome.Drop) > 0 {
		w.t.Fatalf("resume: %+v, %v", welcome, err)
	}
	return s
}

// singleWith is a graph of the task "a" with options.
func singleWith(t testing.TB, o dag.Options) []byte {
	t.Helper()
	b := dag.NewBuilder("single")
	b.Output(b.Task("s", dag.Step{Task: "a", Input: dag.Input(), Options: o}))
	g, err := b.Build()
	if err != nil {
		t.Fatal(err)
	}
	return dag.Encode(g)
}

func TestSession_GetsNoTaskUntilItHasAttachedToTheLeader(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, Config{})
		w.connect(2, "a") // dies with the leader
		survivor := w.connect(2, "a").Session()
		delayed := job(single(t, "a"), `1`)
		delayed.NotBeforeMs = time.Now().Add(time.Second).UnixMilli()
		w.submit(delayed)
		w.changeLeader(time.Minute) // the delayed job is due in the first entry
		w.submit(job(single(t, "a"), `2`))
		if c := w.counters(); c.Grants != 0 {
			t.Fatalf("%d tasks were granted to workers that the leader has not heard", c.Grants)
		}
		grants(t, w.resume(Hello{Session: survivor}), 2)
	})
}

func TestSession_TimeWithoutHeartbeatsAccumulatesAcrossLeaders(t *testing.T) {
	for _, term := range []time.Duration{600 * time.Millisecond, 3 * time.Second, 9 * time.Second} {
		synctest.Test(t, func(t *testing.T) {
			w := newWorld(t, Config{})
			w.connect(1, "a") // freezes
			var served time.Duration
			const step = 100 * time.Millisecond
			for ; w.counters().SessionsLost == 0 && served < 3*ttl; served += step {
				if served > 0 && served%term == 0 {
					w.changeLeader(time.Minute)
				}
				time.Sleep(step)
				synctest.Wait()
			}
			if served <= ttl || served > ttl*3/2 {
				t.Errorf("terms of %v: the session was lost after %v under serving leaders", term, served)
			}
		})
	}
}

// A worker that is welcomed counts on a full TTL, whoever leads next.
func TestSession_IsNotWelcomedWhileItsSilenceIsStored(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, Config{})
		s := w.connect(1, "a")
		for _, renew := range []func() error{
			func() error { return s.Renew(w.ctx()) },
			func() error { _, _, err := w.eng.OpenStream(w.ctx(), Hello{Session: s.Session()}); return err },
			func() error { _, err := w.eng.OpenSender(w.ctx(), s.Session()); return err },
		} {
			time.Sleep(ttl - time.Second)
			w.log.hold()
			renewed := make(chan error, 1)
			go func() { renewed <- renew() }()
			synctest.Wait()
			if len(renewed) > 0 {
				t.Fatalf("the lease was renewed before the log knew: %v", <-renewed)
			}
			w.log.release()
			if err := <-renewed; err != nil {
				t.Fatal(err)
			}
			w.changeLeader(0)
		}
		time.Sleep(ttl)
		if c := w.counters(); c.SessionsLost != 0 {
			t.Errorf("%+v", c)
		}
	})
}

func TestSession_ThatMissesAHeartbeatGetsNoTaskUntilItIsHeard(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, Config{})
		s := w.connect(1, "a")
		poll, _, err := w.eng.OpenStream(w.ctx(), Hello{Open: openCommand(1, "a"), Polls: true, Wait: time.Minute})
		if err != nil {
			t.Fatal(err)
		}
		time.Sleep(PollWait(time.Minute, ttl))
		w.submit(jobs(2, single(t, "a"), `1`)...)
		grants(t, poll, 1)
		if c := w.counters(); c.Grants != 1 {
			t.Fatalf("%d grants", c.Grants)
		}
		s.Heard()
		grants(t, s, 1)
	})
}

func TestSession_AnUnsentTaskDoesNotCountAsACrash(t *testing.T) {
	for name, lose := range map[string]func(*world, *Stream, func()){
		"in the outbox of a closed stream": func(_ *world, s *Stream, submit func()) { submit(); s.Detach() },
		"in the outbox of a poll":          func(_ *world, _ *Stream, submit func()) { submit() },
		"granted while the stream closed": func(w *world, s *Stream, submit func()) {
			w.log.hold()
			go submit()
			synctest.Wait()
			s.Detach()
			synctest.Wait()
			w.log.release()
		},
	} {
		synctest.Test(t, func(t *testing.T) {
			w := newWorld(t, Config{})
			once := singleWith(t, dag.Options{Retry: dag.Retry{CrashLimit: 1}})
			s := w.connect(2, "a")
			w.submit(job(once, `1`))
			sent := grants(t, s, 1)[0]
			lose(w, s, func() { w.submit(job(once, `2`)) })
			time.Sleep(ttl + time.Second)
			if c := w.counters(); c.Grants != 2 || c.Crashes != 1 || c.Dead != 1 {
				t.Fatalf("%s: %+v", name, c)
			}
			if g := grants(t, w.connect(2, "a"), 1)[0]; g.Task == sent.Task || g.Crashes != 0 {
				t.Errorf("%s: %+v", name, g)
			}
		})
	}
}

func TestSession_TimeoutDuringAnOutageWaitsForTheReport(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, Config{})
		s := w.connect(2, "a")
		w.submit(jobs(2, singleWith(t, dag.Options{TimeoutMS: 5000}), `1`)...)
		all := grants(t, s, 2)
		w.changeLeader(time.Hour)
		time.Sleep(time.Second)
		s = w.resume(Hello{Session: s.Session(), Held: []fsm.Fence{all[0].Fence, all[1].Fence}})
		report(t, s, `1`, all[0])
		if no := next(t, s).Acks[0].Answers[0].Refusal; no != nil {
			t.Fatal(no)
		}
		if r := next(t, s).Revokes; len(r) != 1 || r[0].Fence != all[1].Fence || r[0].Cause != "TIMEOUT" {
			t.Errorf("the attempt that was not reported: %+v", r)
		}
	})
}

func TestSession_WhoseStreamThisNodeEndedHasItsTTL(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, Config{})
		s := w.connect(1, "a")
		s.Abandon()
		time.Sleep(ttl - time.Second)
		w.resume(Hello{Session: s.Session()})
	})
}

func TestOpenStream_ALateHelloDoesNotReplaceItsSuccessor(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, Config{})
		open := openCommand(1, "a")
		s, _, err := w.eng.OpenStream(w.ctx(), Hello{Open: open, Sequence: 3})
		if err != nil {
			t.Fatal(err)
		}
		for _, late := range []Hello{{Open: open, Sequence: 1}, {Open: open, Session: s.Session(), Sequence: 2}} {
			if _, _, err := w.eng.OpenStream(w.ctx(), late); err == nil {
				t.Errorf("hello %d was welcomed", late.Sequence)
			}
		}
		w.submit(job(single(t, "a"), `1`))
		grants(t, s, 1)
	})
}

func TestHold_LeasesDoNotExpireDuringTheWait(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, Config{})
		s := w.connect(1, "a")
		w.submit(job(singleWith(t, dag.Options{HeartbeatMS: 1000}), `1`))
		held := grants(t, s, 1)[0]
		s.Detach()
		release := w.eng.Hold(s.Session())
		time.Sleep(3 * ttl)
		release()
		w.resume(Hello{Session: s.Session(), Held: []fsm.Fence{held.Fence}})
		if c := w.counters(); c.Failures != 0 {
			t.Errorf("%+v", c)
		}
	})
}

func TestHold_PausesAHeartbeatTimeoutWithoutRestartingIt(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, Config{})
		s := w.connect(1, "a")
		w.submit(job(singleWith(t, dag.Options{HeartbeatMS: 1000}), `1`))
		grants(t, s, 1)
		for range 3 {
			time.Sleep(1500 * time.Millisecond)
			release := w.eng.Hold(s.Session())
			time.Sleep(time.Second)
			release()
		}
		if c := w.counters(); c.Failures != 1 {
			t.Errorf("%+v", c)
		}
	})
}
