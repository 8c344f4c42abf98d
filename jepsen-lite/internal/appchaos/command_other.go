//go:build !unix

package appchaos

import (
	"errors"
	"os/exec"
)

const signalKill, signalTerminate, signalFreeze, signalThaw = 0, 1, 2, 3

func shell(string) *exec.Cmd {
	return &exec.Cmd{Err: errors.New("stopping and freezing workers needs Unix signals: use WSL, or `fanfold dev --chaos`")}
}

func processGroup(int) int { return 0 }

func (*command) signal(int) {}
