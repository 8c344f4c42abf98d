package shellanalysis

import (
	"bufio"
	"fmt"
	"io"
	"os"
	"os/exec"
	"runtime"
	"strconv"
	"strings"
)

// reportFD is the file descriptor on which an instrumented line reports a failed stage: its exit
// code, a comma and its program. Standard error would not do, because the line may redirect it.
const reportFD = 9

// StageError is the failure of a stage before the end of a pipeline.
type StageError struct {
	Program string
	Code    int
}

func (e *StageError) Error() string {
	return fmt.Sprintf("%s exited with %d within a pipeline; if that is expected, write (COMMAND || true) | ...",
		e.Program, e.Code)
}

// WatchStages lets an instrumented command report to this process. The caller must call finish once
// the command has exited. It returns the first stage that has failed, or nil.
func WatchStages(cmd *exec.Cmd) (finish func() *StageError, _ error) {
	if runtime.GOOS == "windows" { // it passes on only the standard streams
		return func() *StageError { return nil }, nil
	}
	from, to, err := os.Pipe()
	if err != nil {
		return nil, err
	}
	cmd.ExtraFiles = append(make([]*os.File, reportFD-3), to)
	first := make(chan *StageError, 1)
	go func() {
		first <- readReport(from)
		_, _ = io.Copy(io.Discard, from) // a full pipe would block the command
	}()
	return func() *StageError {
		defer from.Close()
		// A daemon may keep the pipe open, so the end is marked instead of awaited.
		_, _ = to.WriteString("\n" + endOfReports + "\n")
		_ = to.Close()
		return <-first
	}, nil
}

const endOfReports = "end of reports"

func readReport(from io.Reader) *StageError {
	lines := bufio.NewReader(from)
	for {
		line, _, err := lines.ReadLine()
		if err != nil || string(line) == endOfReports {
			return nil
		}
		number, program, found := strings.Cut(string(line), ",")
		if code, err := strconv.Atoi(number); found && err == nil && code != 0 {
			return &StageError{Program: program, Code: code}
		}
	}
}
