package filemap

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"

	"github.com/fanfold/fanfold/cmd/fanfold/internal/shellanalysis"
	"github.com/fanfold/fanfold/sdk"
	"github.com/fanfold/fanfold/sdk/api/exportjob"
	"github.com/fanfold/fanfold/sdk/data"
)

// Commands returns the task that runs the commands of `fanfold map --remote`. On a worker that
// registers it, anyone who may submit jobs can run any command as the worker's user.
func Commands() sdk.Registrable {
	return sdk.NewTask(CommandTask, serve).WithChore(data.Sweeping).With(sdk.Queue(CommandQueue))
}

// serve runs the command for one input in a temporary directory, and uploads the report.
func serve(ctx context.Context, p parcel) (done, error) {
	var o commandSpec
	headers := sdk.Headers(ctx)
	if err := json.Unmarshal([]byte(headers[commandHeader]), &o); err != nil || len(o.Args)+len(o.Command)+len(o.WithEnv) == 0 {
		return done{}, sdk.Permanent(errors.New("the job contains no command: submit it with `fanfold map --remote`"))
	}
	store, err := data.Open(headers[storeHeader])
	if err != nil {
		return done{}, sdk.Permanent(err)
	}
	dir, err := os.MkdirTemp("", "fanfold-map-")
	if err != nil {
		return done{}, err
	}
	defer os.RemoveAll(dir)
	// Only this part may start again elsewhere: after it, that would repeat the command's effects.
	var b binding
	err = exportjob.Releasable(ctx, func(ctx context.Context) (err error) {
		b, err = p.unpack(ctx, store, dir, o.Lines)
		return err
	})
	if err != nil {
		return done{}, err
	}
	if err := shellanalysis.CheckVariables(sdk.Info(ctx).Worker, o.Variables, o.Env); err != nil {
		return done{}, sdk.Permanent(err)
	}
	b.env = o.Env
	t := parseTemplate(slices.Concat(o.Args, o.Command, o.WithEnv), o.Shell, o.Columns)
	stdout := b.out
	if stdout == "" || t.writesOut() {
		stdout = filepath.Join(dir, "stdout")
	}
	out, err := os.Create(stdout)
	if err != nil {
		return done{}, err
	}
	defer out.Close()
	args, end := execute(ctx, t, b, o.Timeout, out)
	taskErr := end.taskError(ctx)
	if end.canceled {
		return done{}, taskErr
	}
	r := report{Name: p.Name, N: p.N, Args: args, End: end}
	content := out
	if taskErr == nil && b.out != "" && t.writesOut() {
		r.Printed = excerptOf(out, end.Printed)
		content, taskErr = os.Open(b.out)
		if errors.Is(taskErr, fs.ErrNotExist) {
			taskErr = errNoOutput
		}
		defer content.Close()
	}
	if taskErr != nil {
		r.Error = taskErr.Error()
		r.Printed = excerptOf(out, end.Printed)
		content = nil
	}
	if err := uploadReport(ctx, store, r, content); err != nil {
		return done{}, fmt.Errorf("upload the result to data store %s: %w", headers[storeHeader], err)
	}
	return done{end.Took.Seconds()}, taskErr
}

// unpack downloads the input file, unless the inputs are lines, and chooses the output file.
func (p parcel) unpack(ctx context.Context, store data.Store, dir string, lines bool) (b binding, err error) {
	b.number = p.N
	for _, value := range p.Values {
		b.values = append(b.values, decodeName(value))
	}
	if b.values == nil {
		b.values = []string{decodeName(p.Name)}
	}
	name := inputFile(sdk.Info(ctx).Job, p.Name)
	if lines {
		// There is no such file, but the request finds an unreachable store before the command runs.
		if file, err := store.Read(ctx, name, 0, -1); err == nil {
			_ = file.Close()
		} else if !errors.Is(err, fs.ErrNotExist) && !errors.Is(err, fs.ErrPermission) {
			return b, fmt.Errorf("worker %s cannot use the data store: %w", sdk.Info(ctx).Worker, err)
		}
	} else if b.values[0], err = stagingPath(dir, "in", b.values[0]); err == nil {
		err = fetch(ctx, store, name, b.values[0])
	}
	if err == nil && p.Made != "" {
		b.out, err = stagingPath(dir, "out", decodeName(p.Made))
	}
	return b, err
}

// stagingPath creates the directory dir/subdir, and returns the path in it that has the base name
// of path.
func stagingPath(dir, subdir, path string) (string, error) {
	name := filepath.Base(path)
	if name == "." || name == ".." || name == string(filepath.Separator) {
		return "", sdk.Permanent(fmt.Errorf("%q is not a file name", path))
	}
	dir = filepath.Join(dir, subdir)
	return filepath.Join(dir, name), os.MkdirAll(dir, 0o700)
}

func fetch(ctx context.Context, store data.Store, name, to string) error {
	from, err := store.Read(ctx, name, 0, -1)
	if err != nil {
		return fmt.Errorf("worker %s cannot find this job's files in data store %s: set %s on all workers and for "+
			"`fanfold map` to a directory or bucket that they share: %w",
			sdk.Info(ctx).Worker, sdk.Headers(ctx)[storeHeader], data.AddressVariable, err)
	}
	return save(to, from)
}

func uploadReport(ctx context.Context, store data.Store, r report, content *os.File) error {
	to, err := store.Create(ctx, fmt.Sprintf("%sout/%016x", jobPrefix(sdk.Info(ctx).Job), sdk.Fence(ctx)))
	if err != nil {
		return err
	}
	defer to.Abort()
	if err := packReport(to, r, content); err != nil {
		return err
	}
	return to.Commit(true)
}
