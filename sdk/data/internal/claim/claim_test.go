package claim

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/fanfold/fanfold/sdk/data/internal/store"
)

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func TestClaim_OfAnUnknownOwnerLastsWhileItSendsHeartbeats(t *testing.T) {
	blobs, err := store.Open(t.TempDir())
	must(t, err)
	synctest.Test(t, func(t *testing.T) {
		remote := Claim{Owner: Owner{ID: formatID(1), Host: "elsewhere"}, Destination: blobs}
		observer := Claim{Destination: blobs}
		wantAfter := func(d time.Duration, want bool) {
			t.Helper()
			time.Sleep(d)
			_, others, err := observer.read(t.Context())
			must(t, err)
			if live, err := observer.isLive(t.Context(), others[0], turnTimeout); live != want || err != nil {
				t.Errorf("live: %v, %v", live, err)
			}
		}
		must(t, remote.write(t.Context(), entry{State: holding}))
		wantAfter(50*time.Second, true)
		stop := remote.Heartbeat(t.Context())
		wantAfter(15*time.Minute, true)
		stop()
		wantAfter(time.Minute, false)
	})
}

func TestSweepHistory_DeletesOnlyExpiredRecords(t *testing.T) {
	blobs, err := store.Open(t.TempDir())
	must(t, err)
	const base = "0123456789abcdef-0123456789abcdef"
	expired := dayDir(time.Now().Add(-92 * day))
	kept := map[string]bool{expired + base: false, expired + "mine": true, dayDir(time.Now().Add(-88*day)) + base: true}
	for name := range kept {
		must(t, store.WriteFile(t.Context(), blobs, name, nil, false))
	}
	must(t, SweepHistory(t.Context(), blobs))
	for name, want := range kept {
		if found, err := store.HasFile(t.Context(), blobs, name); found != want {
			t.Errorf("%s exists: %v, %v", name, found, err)
		}
	}
}
