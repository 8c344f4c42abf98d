package streaming

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strings"
	"sync"

	"github.com/fanfold/fanfold/cmd/fanfold/internal/shellanalysis"
	"github.com/fanfold/fanfold/sdk"
	"github.com/fanfold/fanfold/sdk/api/mapreduce"
	"github.com/fanfold/fanfold/sdk/data"
)

const (
	// With --remote, the Spec travels in a job header; see Spec.header.
	specHeader         = "mapreduce"
	extendedSpecHeader = "mapreduce-2"
	// maxManifest limits the names of maxShipped files.
	maxManifest = 64 << 20
	maxSpec     = 6 << 10 // a job's headers are limited to 8 KiB in total
	// MapTask is the task that workers must offer for --remote.
	MapTask = workflowName + ".map"
)

// Commands returns the tasks that run the commands of `fanfold mapreduce --remote` from queue, and
// write its output. On a worker that registers them, anyone who may submit jobs can run any command
// as the worker's user. wait blocks until all running commands have exited.
func Commands(queue string) (tasks []sdk.Registrable, wait func()) {
	running := new(sync.WaitGroup)
	for _, layout := range layouts {
		tasks = append(tasks, newExport(queue, layout, false))
	}
	mapReduce := newWorkflow(queue, 3, false, func(ctx context.Context) (data.Pipeline, error) {
		var spec Spec
		headers := sdk.Headers(ctx)
		if err := json.Unmarshal([]byte(cmp.Or(headers[extendedSpecHeader], headers[specHeader])), &spec); err != nil {
			return data.Pipeline{}, sdk.Permanent(errors.New("the job contains no commands: submit it with `fanfold mapreduce --remote`"))
		}
		if err := shellanalysis.CheckVariables(sdk.Info(ctx).Worker, spec.Variables, spec.Env); err != nil {
			return data.Pipeline{}, sdk.Permanent(err)
		}
		dir := workDir{spec: &spec}
		pipeline := spec.pipeline(&runner{env: os.Environ(), dir: dir.prepare, running: running})
		pipeline.Close = dir.remove
		return pipeline, nil
	})
	return append(tasks, mapReduce), running.Wait
}

// workDir is a task's temporary directory with the shipped files. The task's first command creates
// it.
type workDir struct {
	spec *Spec
	root string
}

func (d *workDir) prepare(ctx context.Context) (_ string, err error) {
	// The commands run below the root, so that a name such as ../run.sh stays within it.
	inner := strings.Repeat("work/", min(max(d.spec.Depth, 0), maxDepth))
	if d.root != "" {
		return filepath.Join(d.root, inner), nil
	}
	if d.root, err = os.MkdirTemp("", "fanfold-mapreduce-"); err != nil {
		return "", err
	}
	unreachable := func(name string, err error) error {
		return fmt.Errorf("worker %s cannot get %s from data store %s: set %s on all workers and for `fanfold mapreduce` "+
			"to a directory or bucket that they share: %w",
			sdk.Info(ctx).Worker, name, d.spec.Store, mapreduce.StoreVariable, err)
	}
	names, err := d.names(ctx)
	if err != nil {
		return "", unreachable("the names of the shipped files", err)
	}
	for n, name := range names {
		path := filepath.Join(inner, name)
		if filepath.IsAbs(name) || !filepath.IsLocal(path) {
			return "", sdk.Permanent(fmt.Errorf("the shipped file %q is outside the working directory", name))
		}
		if err := d.download(ctx, shippedName(sdk.Info(ctx).Job, n), filepath.Join(d.root, path)); err != nil {
			return "", unreachable(name, err)
		}
	}
	return filepath.Join(d.root, inner), os.MkdirAll(filepath.Join(d.root, inner), 0o700)
}

func (d *workDir) names(ctx context.Context) (names []string, err error) {
	if !d.spec.Manifest {
		return d.spec.Files, nil
	}
	store, err := data.Open(d.spec.Store)
	if err != nil {
		return nil, err
	}
	from, err := store.Read(ctx, manifestName(sdk.Info(ctx).Job), 0, -1)
	if err != nil {
		return nil, err
	}
	defer from.Close()
	err = json.NewDecoder(io.LimitReader(from, maxManifest)).Decode(&names)
	return names, err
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
	if d.root != "" {
		_ = os.RemoveAll(d.root)
	}
}
