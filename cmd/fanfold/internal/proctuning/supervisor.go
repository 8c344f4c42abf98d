package proctuning

import (
	"context"
	"net"
	"os"
	"strconv"
	"time"
)

// Supervise implements systemd's sd_notify protocol, if NOTIFY_SOCKET is set. It reports readiness,
// and then sends a watchdog keep-alive each time probe returns, until ctx ends.
func Supervise(ctx context.Context, probe func()) {
	socket := os.Getenv("NOTIFY_SOCKET")
	if socket == "" {
		return
	}
	notify(socket, "READY=1")
	defer notify(socket, "STOPPING=1")
	alive := make(<-chan time.Time) // never ready if there is no watchdog
	if us, err := strconv.ParseInt(os.Getenv("WATCHDOG_USEC"), 10, 64); err == nil && us > 1 {
		ticker := time.NewTicker(time.Duration(us) * time.Microsecond / 2)
		defer ticker.Stop()
		alive = ticker.C
	}
	for {
		select {
		case <-ctx.Done():
			return
		case <-alive:
			probe()
			notify(socket, "WATCHDOG=1")
		}
	}
}

// notify sends a state to the supervisor. It ignores errors, because the supervisor handles a
// missing message itself.
func notify(socket, state string) {
	conn, err := net.DialUnix("unixgram", nil, &net.UnixAddr{Name: socket, Net: "unixgram"})
	if err != nil {
		return
	}
	defer conn.Close()
	_, _ = conn.Write([]byte(state))
}
