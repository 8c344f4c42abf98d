package store

import (
	"fmt"
	"maps"
	"math/rand/v2"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/google/go-cmp/cmp"
)

func scanAll(r Reader, low, high string) map[string]string {
	all := map[string]string{}
	r.Scan([]byte(low), []byte(high), func(k, v []byte) bool {
		all[string(k)] = string(v)
		return true
	})
	return all
}

// Reads that begin between BeginCommit and Finish either do not wait, or wait for Finish. All of them
// see the commit.
func TestBeginCommit_IsVisibleBeforeItIsFinished(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s, err := Open(vfs.NewMem(), "state", Options{NoPeriodicWork: true, MemtableBytes: 1 << 20})
		if err != nil {
			t.Fatal(err)
		}
		defer s.Close()
		r, model := rand.New(rand.NewPCG(1, 2)), map[string]string{}
		key := func() string { return fmt.Sprintf("%c%d", 'a'+r.IntN(3), r.IntN(10)) }
		early, late := 0, 0
		for round := range 300 {
			var b Buffer
			for i := range r.IntN(8) {
				k, v := key(), fmt.Sprint(round, i)
				switch _, exists := model[k]; r.IntN(20) {
				case 0:
					b.DeletePrefix([]byte(k[:1]))
					maps.DeleteFunc(model, func(other, _ string) bool { return strings.HasPrefix(other, k[:1]) })
				case 1, 2, 3, 4, 5:
					b.Delete([]byte(k))
					delete(model, k)
				default:
					b.Set([]byte(k), []byte(v), !exists)
					model[k] = v
				}
			}
			last := key()
			b.SetLast([]byte(last), []byte("last"))
			model[last] = "last"
			write, err := s.BeginCommit(&b)
			if err != nil {
				t.Fatal(err)
			}
			low, high, looked := key(), key(), key()
			low, high = min(low, high), max(low, high)
			want := maps.Clone(model)
			maps.DeleteFunc(want, func(k, _ string) bool { return k < low || k >= high })
			reads := []func() (got, want any){
				func() (_, _ any) { return string(s.WriterReader().Get([]byte(looked))), model[looked] },
				func() (_, _ any) { return string(s.WriterReader().Get([]byte(last))), "last" },
				func() (_, _ any) { return scanAll(s.WriterReader(), low, high), want },
				func() (_, _ any) {
					snapshot, _ := s.Snapshot()
					defer snapshot.Close()
					return scanAll(snapshot.Reader, "a", "z"), model
				},
			}
			diffs := make(chan string, len(reads))
			for _, read := range reads {
				go func() {
					got, want := read()
					diffs <- cmp.Diff(got, want)
				}()
			}
			synctest.Wait()
			if waiting := len(diffs) < len(reads)-1; s.WriterWaits() != waiting { // the snapshot always waits
				t.Errorf("round %d: WriterWaits is not %t", round, waiting)
			}
			early, late = early+len(diffs), late+len(reads)-len(diffs)
			if err := write.Finish(); err != nil {
				t.Fatal(err)
			}
			for range reads {
				if diff := <-diffs; diff != "" {
					t.Fatalf("round %d (-got +want):\n%s", round, diff)
				}
			}
		}
		if early < 500 || late < 400 {
			t.Errorf("%d reads did not wait, and %d did", early, late)
		}
	})
}
