package proctuning

import (
	"errors"
	"fmt"
	"os"
	"os/exec"
	"os/signal"
	"syscall"
	"testing"

	"golang.org/x/sys/unix"
)

const hangupVariable = "FANFOLD_TEST_HANGUP"

// hangUp is the child process. It exits with 0 if it survives.
func hangUp(how string) {
	logged := make(chan string)
	SurviveHangups(func(message string) { logged <- message })
	if how == syscall.SIGHUP.String() {
		_ = syscall.Kill(os.Getpid(), syscall.SIGHUP)
		<-logged
	} else {
		fmt.Fprintln(os.Stderr, "a log line")
	}
	syscall.Exit(0)
}

func newTerminal(t *testing.T) *os.File {
	master, err := os.Open("/dev/ptmx")
	if err != nil {
		t.Skip(err)
	}
	t.Cleanup(func() { master.Close() })
	number, numberErr := unix.IoctlGetUint32(int(master.Fd()), unix.TIOCGPTN)
	unlockErr := unix.IoctlSetPointerInt(int(master.Fd()), unix.TIOCSPTLCK, 0)
	terminal, err := os.OpenFile(fmt.Sprint("/dev/pts/", number), os.O_RDONLY|syscall.O_NOCTTY, 0)
	if err := errors.Join(numberErr, unlockErr, err); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { terminal.Close() })
	return terminal
}

func TestSurviveHangups_OnlyWithoutATerminal(t *testing.T) {
	if how := os.Getenv(hangupVariable); how != "" {
		hangUp(how)
	}
	signal.Notify(make(chan os.Signal, 1), syscall.SIGHUP) // the children must not inherit a nohup
	defer signal.Reset(syscall.SIGHUP)
	reader, log, err := os.Pipe()
	if err := errors.Join(err, reader.Close()); err != nil {
		t.Fatal(err)
	}
	defer log.Close()
	for _, inTerminal := range []bool{false, true} {
		for _, how := range []syscall.Signal{syscall.SIGHUP, syscall.SIGPIPE} {
			child := exec.CommandContext(t.Context(), os.Args[0], "-test.run="+t.Name(), "-test.timeout=1m")
			child.Env = append(os.Environ(), hangupVariable+"="+how.String())
			child.Stderr = log
			child.SysProcAttr = &syscall.SysProcAttr{Setsid: true, Setctty: inTerminal}
			want := "<nil>"
			if inTerminal {
				child.Stdin = newTerminal(t)
				want = "signal: " + how.String()
			}
			if got := fmt.Sprint(child.Run()); got != want {
				t.Errorf("%v, in a terminal %t: ended with %s, want %s", how, inTerminal, got, want)
			}
		}
	}
}
