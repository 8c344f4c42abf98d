//go:build full

package engine

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/fanfold/fanfold/fsm"
	"github.com/fanfold/fanfold/fsm/fsmpb"
)

func TestSupervise_AWorkerMayReleaseATaskForADay(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w, s, g := supervised(t, 0)
		for began := time.Now(); time.Since(began) < 25*time.Hour; {
			s.Supervise(g.Fence, EndsWithRelease)
			if err := s.Report(t.Context(), []*fsmpb.Command{releaseCommand(g.Session, g.Fence, g.Task)}, []fsm.Fence{g.Fence}); err != nil {
				t.Fatal(err)
			}
			synctest.Wait()
			if w.job(g.Task.Job).State == fsm.JobFailure {
				if after := time.Since(began); after < 24*time.Hour {
					t.Errorf("the job has failed after %v", after)
				}
				return
			}
			g = s.Deliverable(nil, grants(t, s, 1))[0]
			s.Delivered(&g, true)
			time.Sleep(5 * time.Minute)
			s.Heard()
		}
		t.Error("the job is still running")
	})
}
