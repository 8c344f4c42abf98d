package api

import (
	"context"
	"io"
	"net/http"
	"testing"

	"github.com/fanfold/fanfold/engine"
)

// A leader that was frozen believes that it leads until it hears from the others, and so does a
// follower that was cut off with it.
func TestBackup_NeedsAConfirmedLeader(t *testing.T) {
	w := newServerWorld(t)
	expect := func(leader string, want int) {
		t.Helper()
		for _, h := range []*testHost{w.leader, w.follower} {
			res, err := http.Get(h.url + "/backup")
			if err != nil {
				t.Fatal(err)
			}
			_, _ = io.Copy(io.Discard, res.Body)
			res.Body.Close()
			if res.StatusCode != want {
				t.Errorf("the leader is %s: %s responds with %s, want %d", leader, h.id, res.Status, want)
			}
		}
	}
	expect("confirmed", http.StatusOK)

	w.endTerm()
	deposed, err := engine.New(engine.Config{Log: deposedLog{}, Machine: w.m})
	if err != nil {
		t.Fatal(err)
	}
	w.leader.eng.Store(deposed)
	expect("deposed", http.StatusServiceUnavailable)

	w.leader.eng.Store(nil)
	expect("still applying the entries of earlier terms", http.StatusServiceUnavailable)
}

type deposedLog struct{ engine.Log }

func (deposedLog) VerifyLeader(context.Context) error { return engine.ErrNotLeader }
