package streaming

import (
	"io"
	"testing"
	"testing/synctest"
	"time"
)

// slowStream takes its time for each call.
type slowStream time.Duration

func (s slowStream) Read(b []byte) (int, error)  { return s.Write(b) }
func (s slowStream) Write(b []byte) (int, error) { time.Sleep(time.Duration(s)); return len(b), nil }

func TestTimeout_LeavesOutTheWaitsForTheStore(t *testing.T) {
	for call, want := range map[time.Duration]time.Duration{
		time.Millisecond: 10 * time.Second,
		time.Minute:      2*time.Minute + 10*time.Second,
	} {
		synctest.Test(t, func(t *testing.T) {
			limited := &timeout{in: slowStream(call), out: slowStream(call)}
			began := time.Now()
			ctx, stop := limited.start(t.Context(), 10*time.Second)
			defer stop()
			if _, err := io.CopyN(limited, limited, 1); err != nil {
				t.Fatal(err)
			}
			<-ctx.Done()
			if took := time.Since(began); took < want || took > want+minExcused {
				t.Errorf("with calls of %v, timed out after %v", call, took)
			}
		})
	}
}
