package filemap

import (
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"sync"
	"sync/atomic"
	"time"

	"github.com/fanfold/fanfold/cmd/fanfold/internal/output"
	"github.com/fanfold/fanfold/cmd/fanfold/internal/progress"
	"github.com/fanfold/fanfold/sdk"
)

// runner runs the command for the items of one job.
type runner struct {
	command template
	in      *inputs
	out     io.Writer // of commands whose output goes to no file
	err     io.Writer
	display *progress.Display // on err; what a command says stays together above it
	log     *jobLog
	memory  *memory                // nil: nothing is kept for later command lines
	job     atomic.Pointer[string] // whose items this process runs

	mu     sync.Mutex
	failed map[string]error // the last of each input that has not succeeded since
}

// done is the result of an item.
type done struct {
	Seconds float64 `json:"seconds"`
}

// item is the task. All of the command is what the user has typed here: of the task only the input is in it, and only one that was
// listed here.
func (r *runner) item(ctx context.Context, name string) (done, error) {
	if info := sdk.Info(ctx); info.Job != *r.job.Load() {
		return done{}, sdk.Snooze(time.Second) // another command line's, whose process takes it
	}
	number := r.in.numbers[name]
	if number == 0 {
		return done{}, sdk.Permanent(fmt.Errorf("%q is no longer among the inputs", name))
	}
	var target, made string
	if r.in.output != "" {
		// In a folder of its own under the final name, for many programs look at the end of a name to know what to write.
		target = r.in.target(name)
		dir := filepath.Join(r.in.unfinished(sdk.Info(ctx).Job), fmt.Sprintf("%x", sdk.Fence(ctx)))
		made = filepath.Join(dir, filepath.Base(target))
		defer os.RemoveAll(dir)
		if err := errors.Join(os.MkdirAll(dir, 0o755), os.MkdirAll(filepath.Dir(target), 0o755)); err != nil {
			return done{}, err
		}
	}
	started := time.Now()
	err := r.run(ctx, name, made, number)
	if err == nil && target != "" {
		if err = os.Rename(made, target); errors.Is(err, fs.ErrNotExist) {
			err = errors.New("the command succeeded but did not write {out}")
		}
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.failed[name] = err; err == nil {
		delete(r.failed, name)
	}
	return done{time.Since(started).Seconds()}, err
}

func (r *runner) run(ctx context.Context, name, made string, number int) error {
	before, err := r.memory.key(name)
	if err != nil {
		return err
	}
	out, err := spool(made, r.command.has("{out}"))
	if err != nil {
		return err
	}
	defer out.Close()
	args := r.command.fill(r.in.path(name), made, number)
	end, err := execute(ctx, args, out.File)
	if err != nil {
		return err
	}
	r.log.add(number, end, args)
	if end.Said != "" || out.toScreen && end.Printed > 0 {
		if err := r.show(out, end.Said); err != nil {
			return err
		}
	}
	if err := end.verdict(ctx); err != nil {
		return err
	}
	if err := r.memory.keep(ctx, name, before, made, out); err != nil {
		sdk.Log(ctx).Warn("could not cache the result", "error", err.Error())
	}
	return nil
}

// product is where a command's standard output goes: to its target, or to a file without a name until it is shown whole.
type product struct {
	*os.File
	toScreen bool
}

func spool(made string, writesItself bool) (product, error) {
	if made != "" && !writesItself {
		file, err := os.Create(made)
		return product{File: file}, err
	}
	file, err := os.CreateTemp("", "fanfold-map-")
	if err == nil {
		_ = os.Remove(file.Name())
	}
	return product{file, true}, err
}

func (r *runner) show(out product, said string) error {
	return r.display.Above(func() error {
		if _, err := io.WriteString(r.err, said); err != nil || !out.toScreen {
			return err
		}
		if _, err := out.Seek(0, io.SeekStart); err != nil {
			return err
		}
		size, err := io.Copy(r.out, out)
		var last [1]byte
		if err == nil && size > 0 && output.Terminal(r.out) { // the bar would hide a line without an end
			if _, err = out.ReadAt(last[:], size-1); err == nil && last[0] != '\n' {
				_, err = io.WriteString(r.out, "\n")
			}
		}
		return err
	})
}
