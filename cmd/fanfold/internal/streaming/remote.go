package streaming

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"sync"

	"github.com/fanfold/fanfold/sdk"
	"github.com/fanfold/fanfold/sdk/data"
)

// With --remote, the Spec travels in a job header. Shipped files are stored with the job's other
// files in the data store, and are deleted with them.

const (
	specHeader = "mapreduce"
	maxSpec    = 6 << 10 // a job's headers are limited to 8 KiB in total
	// MapTask is the task that workers must offer for --remote.
	MapTask = workflowName + ".map"
)

func shippedName(job string, n int) string { return fmt.Sprintf("jobs/%s/files/%d", job, n) }

// ship uploads the files that a job's commands need to the data store.
func ship(ctx context.Context, address, job string, paths []string) error {
	store, err := data.Open(address)
	for n := 0; n < len(paths) && err == nil; n++ {
		if err = upload(ctx, store, shippedName(job, n), paths[n]); err != nil {
			err = fmt.Errorf("upload %s to the data store: %w", paths[n], err)
		}
	}
	return err
}

func upload(ctx context.Context, store data.Store, name, path string) error {
	from, err := os.Open(path)
	if err != nil {
		return err
	}
	defer from.Close()
	to, err := store.Create(ctx, name)
	if err != nil {
		return err
	}
	defer to.Abort()
	if _, err := io.Copy(to, from); err != nil {
		return err
	}
	return to.Commit(true)
}

// Commands returns the tasks that run the commands of `fanfold mapreduce --remote` from queue. On a
// worker that registers them, anyone who may submit jobs can run any command as the worker's user.
// wait blocks until all running commands have exited.
func Commands(queue string) (tasks sdk.Registrable, wait func()) {
	running := new(sync.WaitGroup)
	return newWorkflow(queue, 3, func(ctx context.Context) (data.Pipeline, error) {
		var spec Spec
		if err := json.Unmarshal([]byte(sdk.Headers(ctx)[specHeader]), &spec); err != nil {
			return data.Pipeline{}, sdk.Permanent(errors.New("the job contains no commands: submit it with `fanfold mapreduce --remote`"))
		}
		dir := workDir{spec: &spec}
		pipeline := spec.pipeline(&runner{env: os.Environ(), dir: dir.prepare, running: running})
		pipeline.Close = dir.remove
		return pipeline, nil
	}), running.Wait
}

// workDir is a task's temporary directory with the shipped files. The task's first command creates
// it.
type workDir struct {
	spec *Spec
	path string
}

func (d *workDir) prepare(ctx context.Context) (_ string, err error) {
	if d.path != "" {
		return d.path, nil
	}
	if d.path, err = os.MkdirTemp("", "fanfold-mapreduce-"); err != nil {
		return "", err
	}
	for n, name := range d.spec.Files {
		if !filepath.IsLocal(name) {
			return "", sdk.Permanent(fmt.Errorf("the shipped file %q is outside the working directory", name))
		}
		if err := d.download(ctx, shippedName(sdk.Info(ctx).Job, n), filepath.Join(d.path, name)); err != nil {
			return "", fmt.Errorf("worker %s cannot get %s from data store %s: set %s on all workers and for `fanfold mapreduce` "+
				"to a directory or bucket that they share: %w", sdk.Info(ctx).Worker, name, d.spec.Store, data.AddressVariable, err)
		}
	}
	return d.path, nil
}

func (d *workDir) download(ctx context.Context, name, path string) error {
	store, err := data.Open(d.spec.Store)
	if err != nil {
		return err
	}
	from, err := store.Read(ctx, name, 0, -1)
	if err != nil {
		return err
	}
	defer from.Close()
	if err := os.MkdirAll(filepath.Dir(path), 0o700); err != nil {
		return err
	}
	to, err := os.OpenFile(path, os.O_CREATE|os.O_TRUNC|os.O_WRONLY, 0o700)
	if err != nil {
		return err
	}
	_, err = io.Copy(to, from)
	return errors.Join(err, to.Close())
}

func (d *workDir) remove() {
	if d.path != "" {
		_ = os.RemoveAll(d.path)
	}
}
