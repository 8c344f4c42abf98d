package engine

import (
	"strings"
	"testing"
	"testing/synctest"

	"github.com/fanfold/fanfold/fsm"
)

func TestEngine_SubmittedJobRunsToItsEnd(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, Config{})
		s := w.connect(4, "a")
		id := w.submit(job(chain(t, "a", 3), `1`))[0].Job
		waiter := w.eng.Await()
		if err := waiter.Add(w.ctx(), id); err != nil {
			t.Fatal(err)
		}
		for range 3 {
			report(t, s, `2`, grants(t, s, 1)...)
		}
		<-waiter.Ready()
		if f, err := waiter.Take(); err != nil || len(f) != 1 || f[0].Job != id || f[0].State != fsm.JobSuccess {
			t.Fatalf("finished %v, %v", f, err)
		}
		if j := w.job(id); j.State != fsm.JobSuccess {
			t.Fatalf("state %v", j.State)
		}
	})
}

func TestWaiter_HoldsALimitedSizeOfResults(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const jobs, size = 30, 200_000
		w := newWorld(t, Config{})
		s, waiter := w.connect(1, "a"), w.eng.Await()
		for range jobs {
			if err := waiter.Add(w.ctx(), w.submit(job(chain(t, "a", 1), `1`))[0].Job); err != nil {
				t.Fatal(err)
			}
			report(t, s, `"`+strings.Repeat("x", size-2)+`"`, grants(t, s, 1)...)
		}
		synctest.Wait()
		finished, err := waiter.Take()
		held := 0
		for _, f := range finished {
			doc, _ := f.Result()
			held += len(doc)
		}
		if err != nil || len(finished) != jobs || held == 0 || held > maxResultBytes {
			t.Errorf("%d notifications with %d bytes of results, %v", len(finished), held, err)
		}
	})
}
