package engine

import (
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/fanfold/fanfold/fsm/fsmpb"
)

// jobsOf are jobs of a namespace.
func jobsOf(t *testing.T, namespace string, n int) []*fsmpb.SubmitJob {
	all := jobs(n, single(t, "a"), `1`)
	for _, j := range all {
		j.Namespace = namespace
	}
	return all
}

func TestLanes_EachNamespaceHasItsShareOfAnEntry(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, Config{EntryCommands: 12, Depth: 1})
		w.quiet()
		w.log.hold()
		done := []<-chan error{w.async(jobsOf(t, "first", 1)...)}
		done = append(done, w.async(jobsOf(t, "loud", 40)...), w.async(jobsOf(t, "loud", 40)...))
		done = append(done, w.async(jobsOf(t, "calm", 2)...), w.async(jobsOf(t, "busy", 10)...))
		var entries []map[string]int
		w.log.onPropose = decoded(func(e *fsmpb.Entry) {
			of := map[string]int{}
			for _, c := range e.Commands {
				of[c.GetSubmitJob().GetNamespace()]++
			}
			entries = append(entries, of)
		})
		w.log.release()
		allTaken(t, done...)
		if one := entries[0]; one["loud"] != 4 || one["calm"] != 2 || one["busy"] != 6 {
			t.Errorf("the first entry behind them has %v", one)
		}
		if last := entries[len(entries)-1]; last["loud"] == 0 || len(entries) != 8 {
			t.Errorf("%d entries, the last with %v", len(entries), last)
		}
	})
}

func TestLanes_WhoSendsNextGoesFirstInTurn(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, Config{EntryBytes: 4 << 10, Depth: 1})
		w.quiet()
		w.log.hold()
		done := []<-chan error{w.async(jobsOf(t, "first", 1)...)}
		for _, namespace := range []string{"a", "b", "c"} { // none of their jobs fits beside another
			all := jobs(2, single(t, "a"), `"`+string(slices.Repeat([]byte("x"), 5<<10))+`"`)
			for _, j := range all {
				j.Namespace = namespace
			}
			done = append(done, w.async(all...))
		}
		var order string
		w.log.onPropose = decoded(func(e *fsmpb.Entry) {
			for _, c := range e.Commands {
				order += c.GetSubmitJob().GetNamespace()
			}
		})
		w.log.release()
		allTaken(t, done...)
		if order != "abcabc" {
			t.Errorf("they went in the order %s", order)
		}
	})
}

func TestLanes_WhoFillsTheQueueIsRefusedAndOthersAreNot(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, Config{QueueCommands: 10, Depth: 1})
		w.quiet()
		w.log.hold()
		done := []<-chan error{w.async(jobsOf(t, "first", 1)...), w.async(jobsOf(t, "loud", 10)...)}
		for _, c := range []struct {
			namespace string
			n         int
			taken     bool
		}{
			{"loud", 1, false}, {"calm", 6, false}, {"calm", 5, true}, {"calm", 1, false}, {"third", 3, true},
			{"fourth", 3, false}, {"fourth", 2, true}, {"fifth", 1, false},
		} {
			sent := w.async(jobsOf(t, c.namespace, c.n)...)
			if c.taken {
				done = append(done, sent)
				if len(sent) > 0 {
					t.Errorf("%d of %s: %v", c.n, c.namespace, <-sent)
				}
				continue
			}
			select {
			case err := <-sent:
				wantError(t, err, ErrOverloaded)
			default:
				t.Errorf("%d of %s were taken", c.n, c.namespace)
			}
		}
		w.log.release()
		allTaken(t, done...)
		w.submit(jobsOf(t, "loud", 10)...)
	})
}

func TestLanes_EntriesAreSmallerWhileSeveralNamespacesSend(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, Config{EntryBytes: 40 << 10, Depth: 1})
		w.quiet()
		large := func() []*fsmpb.SubmitJob {
			all := jobs(20, single(t, "a"), `"`+string(slices.Repeat([]byte("x"), 4<<10))+`"`)
			for _, j := range all {
				j.Namespace = "loud"
			}
			return all
		}
		most := func() (n int) {
			w.log.onPropose = decoded(func(e *fsmpb.Entry) {
				n = max(n, len(e.Commands))
			})
			w.submit(large()...)
			w.log.onPropose = nil
			return n
		}
		if n := most(); n != 9 {
			t.Errorf("alone an entry has %d of them", n)
		}
		w.submit(jobsOf(t, "calm", 1)...)
		if n := most(); n != 2 {
			t.Errorf("beside another an entry has %d", n)
		}
		time.Sleep(2 * senderActiveFor)
		if n := most(); n != 9 {
			t.Errorf("alone again an entry has %d", n)
		}
	})
}
