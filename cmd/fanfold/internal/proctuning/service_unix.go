//go:build unix

package proctuning

import (
	"os"
	"os/signal"
	"syscall"
)

// SurviveHangups keeps a service running after SIGHUP, which operators send to reload other
// servers, and after the reader of its log has gone. Go would end the process at its next log line,
// which a quiet follower writes just when the leader has failed.
//
// A process in a terminal is no service, unless it runs under nohup, and still ends in both cases.
// The effect lasts until the process exits, so that its last message cannot change its exit code.
func SurviveHangups(log func(message string)) {
	if hasTerminal() && !signal.Ignored(syscall.SIGHUP) {
		return
	}
	signal.Notify(make(chan os.Signal, 1), syscall.SIGPIPE) // unlike Ignore, children do not inherit it
	hangups := make(chan os.Signal, 1)
	signal.Notify(hangups, syscall.SIGHUP)
	go func() {
		for range hangups {
			log("ignoring SIGHUP, which reloads nothing; send SIGTERM to stop")
		}
	}()
}

// hasTerminal reports whether the process has a controlling terminal, even if its input and output
// are redirected.
func hasTerminal() bool {
	terminal, err := os.Open("/dev/tty")
	if err == nil {
		_ = terminal.Close()
	}
	return err == nil
}
