package jobcmd

import (
	"errors"
	"strings"

	"github.com/fanfold/fanfold/cmd/fanfold/internal/exit"
	"github.com/fanfold/fanfold/dag/wording"
)

// waitFailed replaces the advice in the error of a wait for something that the command has already
// sent. The usual advice is to try again, or to fix the address and then try again, which would run a
// job or a request twice. The exit code stays, and so does an error that reports the job's outcome.
func waitFailed(err error, advice string) error {
	switch code, _ := exit.Of(err); code {
	case exit.Conflict, exit.Unavailable, exit.Denied:
		cause, _, _ := strings.Cut(err.Error(), "try again")
		return exit.With(code, advice, errors.New("stopped waiting: "+strings.TrimRight(cause, ";:, ")))
	}
	return err
}

// jobContinues is the advice of waitFailed for a job that was submitted.
func jobContinues(namespace, id string) string {
	command := wording.Command(namespace, "job", "result", id, "--wait")
	return "the job continues, so do not submit it again; `" + command + "` prints its result"
}
