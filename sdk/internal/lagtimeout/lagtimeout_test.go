package lagtimeout

import (
	"runtime"
	"testing"
	"testing/synctest"
	"time"
)

func TestAfterFunc_IsPunctualInAnIdleProcess(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		began, fired := time.Now(), make(chan struct{})
		stop := AfterFunc(time.Second+1, func() { close(fired) })
		<-fired
		if d := time.Since(began); d != time.Second+1 || stop() {
			t.Errorf("fired after %v, or could still be stopped", d)
		}
	})
}

// The test's goroutine stands for the reader of a response. Each of its turns outlasts the timeout.
func TestAfterFunc_WaitsForAStarvedProcess(t *testing.T) {
	defer runtime.GOMAXPROCS(runtime.GOMAXPROCS(1))
	const timeout = 100 * time.Microsecond
	stop := AfterFunc(timeout, func() {})
	for range 4 {
		for began := time.Now(); time.Since(began) < 2*timeout; {
		}
		runtime.Gosched()
	}
	if !stop() {
		t.Error("the timeout fired although the process had had only four turns")
	}
}
