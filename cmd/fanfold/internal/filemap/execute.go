package filemap

import (
	"bytes"
	"context"
	"fmt"
	"io"
	"os"
	"os/exec"
	"strings"
	"sync/atomic"
	"time"

	"github.com/fanfold/fanfold/cmd/fanfold/internal/program"
	"github.com/fanfold/fanfold/sdk"
)

const (
	killAfter = 5 * time.Second
	again     = 10 * time.Second // after the exit code for it
)

// ending is how a command has ended.
type ending struct {
	Started time.Time     `json:"started"`
	Took    time.Duration `json:"took"`
	Code    int           `json:"code"`
	Signal  int           `json:"signal,omitempty"`
	State   string        `json:"state"`          // for people
	Said    string        `json:"said,omitempty"` // to standard error
	Printed int64         `json:"printed"`        // bytes, to standard output
	told    bool          // to end
}

// execute runs a command whose standard output goes to a file.
func execute(ctx context.Context, args []string, out *os.File) (ending, error) {
	cmd := exec.CommandContext(ctx, args[0], args[1:]...)
	cmd.Env = append(os.Environ(), "FANFOLD_KEY="+sdk.Key(ctx))
	cmd.WaitDelay = killAfter
	var said bytes.Buffer
	cmd.Stdout, cmd.Stderr = out, &limited{to: &said}
	end := ending{Started: time.Now()}
	var told atomic.Bool
	err := program.RunGroup(cmd, func() { told.Store(true) })
	end.Took, end.told = time.Since(end.Started), told.Load()
	if cmd.ProcessState == nil {
		return end, sdk.Permanent(fmt.Errorf("cannot start the command: %w", err))
	}
	end.Printed, _ = out.Seek(0, io.SeekCurrent)
	end.Code, end.Signal, end.State, end.Said = cmd.ProcessState.ExitCode(), signalOf(cmd.ProcessState), cmd.ProcessState.String(), said.String()
	return end, nil
}

// verdict is what a task whose command has ended so returns.
func (e *ending) verdict(ctx context.Context) error {
	switch {
	case e.told:
		return context.Cause(ctx)
	case e.Code == program.Again:
		return sdk.Snooze(again)
	case e.Code == program.Never:
		return sdk.Permanent(e.failure())
	case e.Code != 0:
		return e.failure()
	}
	return nil
}

func (e *ending) failure() error { return fmt.Errorf("%s%s", lastLine(e.Said), e.State) }

// saidMax is how much of a command's standard error is kept: its end is dropped, for the beginning most often says what is wrong.
const saidMax = 64 << 10

type limited struct{ to *bytes.Buffer }

func (l *limited) Write(b []byte) (int, error) {
	l.to.Write(b[:min(len(b), saidMax-min(saidMax, l.to.Len()))])
	return len(b), nil
}

func lastLine(said string) string {
	said = strings.TrimSpace(said)
	if said == "" {
		return ""
	}
	return strings.TrimSpace(said[strings.LastIndexByte(said, '\n')+1:]) + ": "
}
