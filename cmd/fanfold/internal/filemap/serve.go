package filemap

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"

	"github.com/fanfold/fanfold/sdk"
	"github.com/fanfold/fanfold/sdk/data"
)

// Commands is the task that runs the commands of others' command lines. Whoever may submit jobs can do what its worker's user can.
func Commands() sdk.Registrable {
	return sdk.NewTask(CommandTask, serve).WithChore(data.Sweeping).With(sdk.Queue(CommandQueue))
}

// serve runs a command for one input, in a folder of its own.
func serve(ctx context.Context, p parcel) (done, error) {
	var o order
	headers := sdk.Headers(ctx)
	if err := json.Unmarshal([]byte(headers[orderHeader]), &o); err != nil || len(o.Args) == 0 {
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
	path := unwired(p.Name)
	if !o.Lines {
		if path, err = within(dir, "in", path); err == nil {
			err = fetch(ctx, store, inputFile(sdk.Info(ctx).Job, p.Name), path)
		}
	}
	made := ""
	if err == nil && p.Made != "" {
		made, err = within(dir, "out", unwired(p.Made))
	}
	if err != nil {
		return done{}, err
	}
	t := template{args: o.Args, shell: o.Shell}
	out, err := spool(made, t.has("{out}"))
	if err != nil {
		return done{}, err
	}
	defer out.Close()
	args := t.fill(path, made, p.N)
	end, err := execute(ctx, args, out.File)
	if err != nil {
		return done{}, err
	}
	verdict := end.verdict(ctx)
	if end.told {
		return done{}, verdict
	}
	r := report{Name: p.Name, N: p.N, Args: args, End: end}
	content := out.File
	if made != "" && out.toScreen { // the command writes the file itself
		if r.Printed, err = beginning(out); err != nil {
			return done{}, err
		}
		if content, err = os.Open(made); errors.Is(err, fs.ErrNotExist) && verdict == nil {
			verdict = errors.New("the command succeeded but did not write {out}")
		}
		defer content.Close() // of none it is an error that nobody needs
	}
	if verdict != nil {
		r.Error = verdict.Error()
	}
	if verdict != nil && made != "" {
		content = nil // half a file is nothing to give back
	}
	if err := give(ctx, store, r, content); err != nil {
		return done{}, fmt.Errorf("upload the result to data store %s: %w", headers[storeHeader], err)
	}
	return done{end.Took.Seconds()}, verdict
}

// beginning is what a command has printed besides the file that it writes, as much of it as anybody reads.
func beginning(out product) (string, error) {
	if _, err := out.Seek(0, io.SeekStart); err != nil {
		return "", err
	}
	text, err := io.ReadAll(io.LimitReader(out, saidMax))
	return string(text), err
}

// within names a file in a folder of its own, by the last part of a path.
func within(dir, folder, path string) (string, error) {
	name := filepath.Base(path)
	if name == "." || name == ".." || name == string(filepath.Separator) {
		return "", sdk.Permanent(fmt.Errorf("%q is not a file name", path))
	}
	dir = filepath.Join(dir, folder)
	return filepath.Join(dir, name), os.Mkdir(dir, 0o700)
}

func fetch(ctx context.Context, store data.Store, name, to string) error {
	from, err := store.Read(ctx, name, 0, -1)
	if err != nil {
		return fmt.Errorf("worker %s cannot find this job's files in data store %s: set %s on all workers and for "+
			"`fanfold map` to a directory or bucket that they share: %w",
			sdk.Info(ctx).Worker, sdk.Headers(ctx)[storeHeader], data.AddressVariable, err)
	}
	defer from.Close()
	file, err := os.Create(to)
	if err != nil {
		return err
	}
	_, err = io.Copy(file, from)
	return errors.Join(err, file.Close())
}

func give(ctx context.Context, store data.Store, r report, content *os.File) error {
	to, err := store.Create(ctx, fmt.Sprintf("%sout/%016x", folderOf(sdk.Info(ctx).Job), sdk.Fence(ctx)))
	if err != nil {
		return err
	}
	defer to.Abort()
	if err := packReport(to, r, content); err != nil {
		return err
	}
	return to.Commit(true)
}
