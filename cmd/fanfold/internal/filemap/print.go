package filemap

import (
	"bufio"
	"errors"
	"fmt"
	"io"
	"maps"
	"os"
	"slices"
	"strings"

	"github.com/fanfold/fanfold/cmd/fanfold/internal/output"
)

// maxKeptStdout limits the disk space for output that was printed and is kept for a resumed run.
var maxKeptStdout int64 = 1 << 30

// printer writes the standard output of successful commands. Its fields are guarded by runner.mu.
type printer struct {
	started bool  // nothing is printed before the earlier progress has been checked
	next    int   // with --keep-order, the first input that has no outcome yet
	kept    int64 // bytes of printed output that are kept on disk
	// stdout is the ID and initial size of the file that standard output is redirected to, if any.
	stdout position
}

// replay prints the output of the inputs that earlier runs finished, unless standard output is a
// file that already contains it.
func (r *runner) replay() error {
	r.mu.Lock()
	defer r.mu.Unlock()
	if err := errors.Join(r.recordShared(), r.journal.append(event{Opened: &r.stdout})); err != nil {
		return err
	}
	if len(r.in.numbered) > 0 {
		if err := r.journal.append(event{Numbered: r.in.numbered}); err != nil {
			return err
		}
	}
	var consumed []*input // files that the command itself removed, and that no longer match
	for _, key := range slices.Sorted(maps.Keys(r.journal.records)) {
		if done := r.journal.records[key]; r.in.byKey[key] == nil && slices.Equal(done.Stamps, []string{""}) {
			if !r.journal.hasStdout(done) {
				done.Stdout = ""
			}
			consumed = append(consumed, &input{key: key, values: []string{decodeName(key)}, done: done})
		}
	}
	replayed, missing := 0, 0
	for _, in := range slices.Concat(consumed, r.in.list) {
		switch {
		case in.done == nil || in.done.Printed == 0:
		case in.done.shown:
			in.printed = true
			r.kept += in.done.Printed
		case in.done.Stdout == "":
			missing++
		default:
			replayed++
		}
	}
	if replayed > 0 {
		fmt.Fprintf(r.Err, "replaying the output of %d inputs that finished earlier\n", replayed)
	}
	r.warnMissing(missing)
	r.started = true
	if err := r.printAll(consumed); err != nil {
		return err
	}
	if r.KeepOrder {
		return r.printReady(nil)
	}
	return r.printAll(r.in.list)
}

func (r *runner) warnMissing(inputs int) {
	if inputs > 0 {
		fmt.Fprintf(r.Err, "warning: standard output lacks what %d inputs printed in an earlier run; --fresh runs them again\n", inputs)
	}
}

// printReady is called when an input has an outcome. It prints that input's output or, with
// --keep-order, all outputs up to the first unfinished input.
func (r *runner) printReady(in *input) error {
	if !r.started {
		return nil
	}
	if !r.KeepOrder {
		return r.print(in)
	}
	for ; r.next < len(r.in.list); r.next++ {
		in := r.in.list[r.next]
		if in.done == nil && !in.gaveUp {
			break
		}
		if err := r.print(in); err != nil {
			return err
		}
	}
	return nil
}

func (r *runner) printAll(list []*input) error {
	for _, in := range list {
		if err := r.print(in); err != nil {
			return err
		}
	}
	return nil
}

func (r *runner) print(in *input) error {
	if in.done == nil || in.printed || in.done.Stdout == "" {
		return nil
	}
	in.printed = true
	file, err := os.Open(r.journal.path(in.done.Stdout))
	if err != nil {
		return err
	}
	err = r.write(r.Out, in, file, output.Terminal(r.Out)) // the progress bar would hide an incomplete line
	_ = file.Close()
	if err != nil {
		return fmt.Errorf("write to standard output: %w", err)
	}
	if r.stdout.Name != "" {
		if info := regularFile(r.Out); info != nil {
			if err := r.journal.append(event{Shown: &position{in.key, info.Size()}}); err != nil {
				return err
			}
		}
	}
	const block = 4 << 10
	if size := max(in.done.Printed, block); r.kept+size <= maxKeptStdout {
		r.kept += size
		return nil
	}
	if err := r.journal.append(event{Dropped: &in.key}); err != nil {
		return err
	}
	return os.Remove(file.Name())
}

// write copies a command's output above the progress bar, with --tag applied. If endLine is set, it
// adds a missing final newline.
func (r *runner) write(to io.Writer, in *input, from io.Reader, endLine bool) error {
	return r.display.Above(func() error {
		if !r.Tag && !endLine {
			_, err := io.Copy(to, from)
			return err
		}
		lines, out := bufio.NewReader(from), bufio.NewWriter(to)
		for atStart := true; ; {
			line, err := lines.ReadSlice('\n')
			if len(line) > 0 {
				if atStart && r.Tag {
					out.WriteString(in.String() + "\t")
				}
				out.Write(line)
				atStart = line[len(line)-1] == '\n'
			}
			if err == io.EOF {
				if endLine && !atStart {
					out.WriteByte('\n')
				}
				return out.Flush()
			} else if err != nil && err != bufio.ErrBufferFull {
				return err
			}
		}
	})
}

// diagnose prints text on standard error. It uses a single write, because that writer escapes
// control characters and needs complete UTF-8 sequences.
func (r *runner) diagnose(in *input, text string) {
	if text == "" {
		return
	}
	var whole strings.Builder
	_ = r.write(&whole, in, strings.NewReader(text), true)
	_ = r.display.Above(func() error { _, err := io.WriteString(r.Err, whole.String()); return err })
}
