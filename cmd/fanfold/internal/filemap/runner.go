package filemap

import (
	"cmp"
	"context"
	"fmt"
	"os"
	"path/filepath"
	"sync"
	"sync/atomic"
	"time"

	"github.com/fanfold/fanfold/cmd/fanfold/internal/exectask"
	"github.com/fanfold/fanfold/cmd/fanfold/internal/progress"
	"github.com/fanfold/fanfold/cmd/fanfold/internal/resume"
	"github.com/fanfold/fanfold/sdk"
)

// runner runs local commands, and records and prints the outcomes of local and remote ones.
type runner struct {
	Config
	command template
	in      *inputs
	display *progress.Display // writes to Err
	log     *jobLog
	cache   *resultCache           // nil without --reuse
	job     atomic.Pointer[string] // ID of the job whose items this process runs
	abort   context.CancelCauseFunc
	shared  *resume.Watch
	// nothingChanged means that results are kept, and that none of their dependencies has changed.
	nothingChanged bool

	mu      sync.Mutex
	journal *journal
	printer
	halter
	observer
}

// done is the result of an item.
type done struct {
	Seconds float64 `json:"seconds"`
}

// item is the handler of the local task. The key only selects one of the inputs that this process
// listed, so the cluster cannot influence the command.
func (r *runner) item(ctx context.Context, key string) (done, error) {
	if info := sdk.Info(ctx); info.Job != *r.job.Load() {
		return done{}, sdk.Snooze(time.Second) // leave it for the process that submitted that job
	}
	in := r.in.byKey[key]
	if in == nil || r.succeeded(in) {
		return done{}, nil // the input was deleted, or it finished just before a crash
	}
	if !r.admit() {
		<-ctx.Done()
		return done{}, context.Cause(ctx)
	}
	defer r.leave()
	started := time.Now()
	end, stdout, err := r.attempt(ctx, in)
	if err != nil && ctx.Err() == nil {
		r.fail(in, end, stdout, err)
	}
	return done{time.Since(started).Seconds()}, err
}

func (r *runner) succeeded(in *input) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	return in.done != nil
}

// admit reports whether another command may start. If so, the caller must call leave afterward.
func (r *runner) admit() bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	if !r.halted {
		r.running++
	}
	return !r.halted
}

func (r *runner) leave() {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.running--
	r.haltIfDue()
}

// attempt runs the command once. If it fails, stdout is an excerpt of what it printed.
func (r *runner) attempt(ctx context.Context, in *input) (end exitStatus, stdout string, err error) {
	dir := filepath.Join(r.workDir(sdk.Info(ctx).Job), fmt.Sprintf("%x", sdk.Fence(ctx)))
	if in.target != "" || r.in.bucket {
		defer os.RemoveAll(dir)
	}
	b, err := r.prepare(ctx, in, dir)
	if err != nil {
		return end, "", err
	}
	watch := r.watch(in)
	var out, printed *os.File // printed is set if out is destined for this process's standard output
	if b.out != "" && !r.command.writesOut() {
		out, err = os.Create(b.out)
	} else {
		out, err = r.journal.spool()
		printed = out
	}
	if err != nil {
		return end, "", err
	}
	args, end := execute(ctx, r.command, b, r.Timeout, out)
	r.log.add(in.number, end, args)
	r.diagnose(in, end.Stderr)
	result := &record{}
	steady, err := r.observe(in, watch, end.Printed > 0, result)
	if err := cmp.Or(err, end.taskError(ctx)); err != nil {
		defer discard(out)
		return end, excerptOf(out, end.Printed), err
	}
	if steady {
		if err := r.cache.put(ctx, r.cache.key(in, result.Read), cmp.Or(b.out, out.Name())); err != nil {
			sdk.Log(ctx).Warn("could not cache the result", "error", err.Error())
		}
	}
	if printed == nil {
		err = out.Close()
	}
	if err == nil && b.out != "" && !r.succeeded(in) {
		result.Size, err = publish(ctx, b.out, in.target)
	}
	if err != nil {
		discard(out)
		return end, "", err
	}
	return end, "", r.succeed(in, result, printed)
}

// prepare downloads an input from a bucket and chooses where the output is written. Both keep their
// base names, because many programs infer the format from the extension.
func (r *runner) prepare(ctx context.Context, in *input, dir string) (b binding, err error) {
	b = binding{values: in.values, number: in.number}
	if r.in.bucket {
		local, err := stagingPath(dir, "in", in.values[0])
		if err != nil {
			return b, err
		}
		from, err := openFile(ctx, in.values[0])
		if err == nil {
			err = save(local, from)
		}
		if err != nil {
			return b, fmt.Errorf("download: %w", err)
		}
		b.values = []string{local}
	}
	if in.target != "" {
		b.out = filepath.Join(dir, filepath.Base(in.target))
		err = os.MkdirAll(dir, 0o755)
	}
	return b, err
}

// succeed records and prints the first successful attempt of an input. It takes ownership of
// stdout, which is nil or a file from journal.spool. An error aborts the whole run.
func (r *runner) succeed(in *input, result *record, stdout *os.File) (err error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if stdout != nil {
		err = stdout.Close()
		if size, _ := localSize(stdout.Name()); size > 0 && in.done == nil {
			result.Stdout, result.Printed = filepath.Base(stdout.Name()), size
		} else {
			_ = os.Remove(stdout.Name())
		}
	}
	if in.done != nil {
		return nil
	}
	result.Key, result.Target = in.key, encodeName(in.target)
	if err == nil {
		err = r.journal.append(event{Done: result})
	}
	if err == nil {
		in.done, in.err = result, nil
		r.countOutcome("success")
		err = r.printReady(in)
	}
	if err != nil {
		r.abort(err)
	}
	return err
}

// fail records a failed attempt. After the last attempt, it prints the command's standard output on
// standard error, because many programs explain their failures on standard output.
func (r *runner) fail(in *input, end exitStatus, stdout string, err error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if in.done != nil || in.gaveUp || end.Code == exectask.Again {
		return
	}
	in.err = err
	if !r.started {
		return // an attempt of an earlier run
	}
	in.failures++
	if in.failures < r.Attempts && !end.permanent() {
		return
	}
	if stdout != "" {
		r.diagnose(in, fmt.Sprintf("standard output of the failed command for %s:\n%s", in, stdout))
	}
	in.gaveUp = true
	r.countOutcome("fail")
	if err := r.printReady(in); err != nil {
		r.abort(err)
	}
}
