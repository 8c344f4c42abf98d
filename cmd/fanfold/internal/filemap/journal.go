package filemap

import (
	"bufio"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"time"

	"github.com/fanfold/fanfold/cmd/fanfold/internal/resume"
)

// record describes an input that has succeeded. The job stores only the fact of success; the record
// lets a resumed run check that the result is still valid, and print it again.
type record struct {
	Key string `json:"key"`
	// Stamps has one for each value, taken after the command.
	Stamps []string `json:"stamps,omitempty"`
	// Read has the versions of the files that only this input's command names. It is nil in a record
	// of release 0.3, which only Stamps can check.
	Read resume.Snapshot `json:"read"`
	// InPlace means that the command has changed or removed its input, and Edited that the input
	// changed meanwhile for a reason that is unknown. Read has the later version.
	Edited  bool   `json:"edited,omitempty"`
	InPlace bool   `json:"in_place,omitempty"`
	Target  string `json:"target,omitempty"`
	Size    int64  `json:"size,omitempty"`    // of Target
	Stdout  string `json:"stdout,omitempty"`  // file in the journal's directory; "" if not kept
	Printed int64  `json:"printed,omitempty"` // size of Stdout, or -1 if unknown

	shown bool // the output has been written to the file that standard output is redirected to
	stale bool // something that the whole command line depends on has changed since
}

// event is a line of the journal. One field is set.
type event struct {
	Done    *record   `json:"done,omitempty"`
	Opened  *position `json:"opened,omitempty"`  // a run starts with this standard output
	Shown   *position `json:"shown,omitempty"`   // an input's output was written to the Opened file
	Dropped *string   `json:"dropped,omitempty"` // the key of an input whose output is no longer kept
	// Shared has the versions of what all commands depend on, at the start of a run. If Stale is
	// also set, they invalidate the earlier records.
	Shared *resume.Snapshot `json:"shared,omitempty"`
	Stale  bool             `json:"stale,omitempty"`
	// Written are the names of files that changed while a command ran.
	Written []string `json:"written,omitempty"`
	// Numbered are the keys of the files that get the next values of {#}.
	Numbered []string `json:"numbered,omitempty"`
	// Inherited is the ID of a job that was started by a release that kept no journal. The job's
	// own record of its progress has to be trusted.
	Inherited string `json:"inherited,omitempty"`
}

// position is the size of redirected standard output at the time of an event.
type position struct {
	Name string `json:"name"` // a file ID in Opened, an input's key in Shown
	Size int64  `json:"size"`
}

// journal is the local state of an unfinished command line. Only one process can have it open.
// Appending is not safe for concurrent use.
type journal struct {
	dir     string
	lock    io.Closer
	file    *os.File
	syncing atomic.Bool

	existed   bool
	records   map[string]*record
	numbers   map[string]int
	stdout    position
	inherited string
	shared    resume.Snapshot // nil before the first run, and after one of release 0.3
	outputs   resume.Outputs
}

func openJournal(dir string, fresh bool) (*journal, error) {
	lock, err := resume.Lock(dir)
	if err != nil {
		return nil, err
	}
	j := &journal{dir: dir, lock: lock, records: map[string]*record{}, numbers: map[string]int{}, outputs: resume.Outputs{}}
	if fresh {
		_ = os.Truncate(j.path("journal"), 0) // not removed: a job without a journal counts as inherited
		kept, _ := os.ReadDir(dir)
		for _, file := range kept {
			if strings.HasPrefix(file.Name(), "stdout-") {
				_ = os.Remove(j.path(file.Name()))
			}
		}
	}
	err = j.load()
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return nil, errors.Join(err, lock.Close())
	}
	return j, nil
}

func (j *journal) path(name string) string { return filepath.Join(j.dir, name) }

// load reads the journal. It skips damaged lines, whose inputs simply run again.
func (j *journal) load() error {
	file, err := os.Open(j.path("journal"))
	if err != nil {
		return err
	}
	defer file.Close()
	j.existed = true
	for lines := bufio.NewReader(file); ; {
		line, err := lines.ReadBytes('\n')
		var e event
		if json.Unmarshal(line, &e) == nil {
			j.apply(e)
		}
		if err == io.EOF {
			return nil
		} else if err != nil {
			return err
		}
	}
}

func (j *journal) apply(e event) {
	switch {
	case e.Done != nil:
		j.records[e.Done.Key] = e.Done
	case e.Opened != nil:
		if e.Opened.Name != j.stdout.Name || e.Opened.Size < j.stdout.Size { // another file, or truncated
			for _, r := range j.records {
				r.shown = false
			}
		}
		j.stdout = *e.Opened
	case e.Shown != nil && j.records[e.Shown.Name] != nil:
		j.records[e.Shown.Name].shown, j.stdout.Size = true, e.Shown.Size
	case e.Dropped != nil && j.records[*e.Dropped] != nil:
		j.records[*e.Dropped].Stdout = ""
	case e.Inherited != "":
		j.inherited = e.Inherited
	case e.Shared != nil:
		j.shared = *e.Shared
		for _, r := range j.records {
			r.stale = r.stale || e.Stale
		}
	}
	j.outputs.Add(e.Written)
	for _, key := range e.Numbered {
		j.numbers[key] = len(j.numbers) + 1
	}
}

// append writes an event and applies it. The file is synced within a second rather than
// immediately, which would double the cost of short commands. Only a power failure can lose a line.
func (j *journal) append(e event) error {
	line, err := json.Marshal(e)
	if err == nil && j.file == nil {
		j.file, err = os.OpenFile(j.path("journal"), os.O_CREATE|os.O_APPEND|os.O_WRONLY, 0o600)
		line = append([]byte("\n"), line...) // the last line may be incomplete
	}
	if err == nil {
		_, err = j.file.Write(append(line, '\n'))
	}
	if err != nil {
		return fmt.Errorf("record progress: %w", err)
	}
	j.apply(e)
	if file := j.file; j.syncing.CompareAndSwap(false, true) {
		time.AfterFunc(time.Second, func() {
			j.syncing.Store(false)
			_ = file.Sync()
		})
	}
	return nil
}

// spool creates a file for a command's standard output.
func (j *journal) spool() (*os.File, error) { return os.CreateTemp(j.dir, "stdout-") }

// hasStdout reports whether the output that a record refers to is intact.
func (j *journal) hasStdout(r *record) bool {
	if r.Stdout == "" {
		return true
	}
	size, exists := localSize(j.path(r.Stdout))
	return exists && size == r.Printed
}

// close releases the journal, and deletes it if the work is finished or never started.
func (j *journal) close(finished bool) (err error) {
	if j.file != nil {
		if !finished {
			err = j.file.Sync()
		}
		err = errors.Join(err, j.file.Close())
	}
	if !finished && (j.existed || j.file != nil) {
		return errors.Join(err, j.lock.Close())
	}
	_ = os.Remove(j.path("journal")) // first, so that a crash cannot leave records without their files
	return errors.Join(err, j.lock.Close(), os.RemoveAll(j.dir))
}
