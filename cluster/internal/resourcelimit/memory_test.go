package resourcelimit

import (
	"net/http"
	"net/http/httptest"
	"testing"
	"testing/synctest"
)

func TestPlan_TheLargestRequestLeavesRoomForTheNode(t *testing.T) {
	for limitMiB, want := range map[int64]int64{128: 16, 256: 42, 320: 64} {
		if got := NewPlan(0, limitMiB<<20).MaxBody >> 20; got != want {
			t.Errorf("a node of %d MiB accepts %d MiB, want %d", limitMiB, got, want)
		}
	}
}

func TestMemory_AdmitsOneVeryLargeRequestAtATime(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m := NewMemory(NewPlan(0, 256<<20))
		admit := func(size int64, want bool) *Transfer {
			t.Helper()
			r := httptest.NewRequest(http.MethodPost, "/v1/jobs", nil)
			r.ContentLength = size
			transfer := m.Begin(httptest.NewRecorder(), r)
			if got := size <= m.MaxBody() && transfer.Admit(r); got != want {
				t.Errorf("a request of %d bytes: admitted is %v", size, got)
			}
			return transfer
		}
		first := admit(40e6, true)
		admit(40e6, false).End()
		admit(256<<10, true).End()
		first.End()
		admit(40e6, true).End()
	})
}
