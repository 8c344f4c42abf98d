package shellanalysis

import (
	"bufio"
	"crypto/rand"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"slices"
	"strconv"
	"strings"
)

// reportPipe stands for the path of the named pipe to which an instrumented line reports a failed
// stage: its exit code, a comma and its program. The line could redirect any file descriptor and
// clear any variable, and a plain file would fail on a full disk, just when stages do.
const reportPipe = "__fanfold_report_pipe__"

// StageError is the failure of a stage before the end of a pipeline.
type StageError struct {
	Program string
	Code    int
}

func (e *StageError) Error() string {
	return fmt.Sprintf("%s exited with %d within a pipeline; if that is expected, write (COMMAND || true) | ...",
		e.Program, e.Code)
}

// WatchStages lets an instrumented command report to this process, for which it changes cmd.Args. The
// caller must call finish once the command has exited. It returns the first stage that has failed, or nil.
func WatchStages(cmd *exec.Cmd) (finish func() *StageError, _ error) {
	reports := func(arg string) bool { return strings.Contains(arg, reportPipe) }
	if runtime.GOOS == "windows" || !slices.ContainsFunc(cmd.Args, reports) {
		return func() *StageError { return nil }, nil
	}
	path, err := filepath.Abs(filepath.Join(os.TempDir(), "fanfold-stages-"+rand.Text()))
	if err == nil {
		err = makePipe(path)
	}
	if err != nil {
		return nil, fmt.Errorf("create a named pipe in %s: %w", os.TempDir(), err)
	}
	pipe, err := os.OpenFile(path, os.O_RDWR, 0)
	if err != nil {
		return nil, errors.Join(err, os.Remove(path))
	}
	var escaped []byte // for printf, because the path must pass through any number of quotes
	for _, c := range []byte(path) {
		escaped = fmt.Appendf(escaped, `\%03o`, c)
	}
	for i, arg := range cmd.Args {
		cmd.Args[i] = strings.ReplaceAll(arg, reportPipe, string(escaped))
	}
	first := make(chan *StageError, 1)
	go func() { first <- readReports(pipe) }()
	return func() *StageError {
		defer pipe.Close()
		_ = os.Remove(path)
		// A daemon may keep the pipe open, so the end is marked instead of awaited.
		_, _ = pipe.WriteString("\n" + endOfReports + "\n")
		return <-first
	}, nil
}

const endOfReports = "end of reports"

// readReports reads to the end, because a full pipe would block the command.
func readReports(from io.Reader) (first *StageError) {
	lines := bufio.NewReader(from)
	for {
		line, _, err := lines.ReadLine()
		if err != nil || string(line) == endOfReports {
			return first
		}
		number, program, found := strings.Cut(string(line), ",")
		if code, err := strconv.Atoi(number); first == nil && found && err == nil && code != 0 {
			first = &StageError{Program: program, Code: code}
		}
	}
}
