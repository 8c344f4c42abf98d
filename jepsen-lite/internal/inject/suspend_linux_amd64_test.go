//go:build full && chaos

package inject

import (
	"encoding/binary"
	"os"
	"path/filepath"
	"testing"
	"time"

	"golang.org/x/sys/unix"
)

// The runtime's clock lags the system's by the time in the file. The test brackets it with two
// readings of the system's clock.
func TestStandStill_TheRuntimesClockLacksWhatTheFileSays(t *testing.T) {
	system := func() time.Duration {
		var now unix.Timespec
		if err := unix.ClockGettime(unix.CLOCK_MONOTONIC, &now); err != nil {
			t.Fatal(err)
		}
		return time.Duration(now.Nano())
	}
	first := system()
	epoch := time.Now()
	second := system()
	check := func(slept time.Duration) {
		t.Helper()
		before := system()
		passed := time.Since(epoch)
		after := system()
		if least, most := before-second-slept, after-first-slept; passed < least || passed > most {
			t.Errorf("%v have passed, not %v to %v", passed, least, most)
		}
	}
	path := filepath.Join(t.TempDir(), "slept")
	if err := os.WriteFile(path, make([]byte, 8), 0o600); err != nil {
		t.Fatal(err)
	}
	check(0)
	if err := standStill(path); err != nil {
		t.Fatal(err)
	}
	check(0)
	const slept = 3 * time.Millisecond
	for system() < second+2*slept { // wait, so that the subtraction cannot move the clock back
	}
	file, err := os.OpenFile(path, os.O_WRONLY, 0)
	if err != nil {
		t.Fatal(err)
	}
	defer file.Close()
	if _, err := file.WriteAt(binary.NativeEndian.AppendUint64(nil, uint64(slept)), 0); err != nil {
		t.Fatal(err)
	}
	check(slept)
	timer := time.NewTimer(time.Millisecond)
	<-timer.C
	check(slept)
}
