package filemap

import (
	"bufio"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path"
	"path/filepath"
	"strings"
	"sync"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/fanfold/fanfold/cmd/fanfold/internal/exit"
	"github.com/fanfold/fanfold/cmd/fanfold/internal/progress"
	"github.com/fanfold/fanfold/sdk"
	"github.com/fanfold/fanfold/sdk/data"
)

const (
	maxUploads   = 8 // concurrent uploads
	collectEvery = time.Second
)

// remoteExecutor runs the commands on workers that were started with --allow-commands.
type remoteExecutor struct {
	client  *sdk.Client
	runner  *runner
	store   data.Store
	address string
	command []byte

	cacheKeys map[*input]string // each input's cache key at the time of its upload
	outdated  map[*input]bool   // the job has an older version of these files
	cancel    context.CancelFunc
	working   sync.WaitGroup
}

func newRemoteExecutor(client *sdk.Client, r *runner) (*remoteExecutor, error) {
	address, err := data.Address()
	if err != nil {
		return nil, err
	}
	e := &remoteExecutor{client: client, runner: r, address: address, cacheKeys: map[*input]string{}, outdated: map[*input]bool{}}
	if e.store, err = data.Open(address); err != nil {
		return nil, exit.With(exit.Usage, "", err)
	}
	if e.command, err = json.Marshal(r.commandSpec()); err != nil {
		return nil, err
	}
	if len(e.command) > maxCommandBytes {
		return nil, exit.Usagef("the command is longer than %d bytes: put it in a script on the workers", maxCommandBytes)
	}
	return e, nil
}

func (e *remoteExecutor) submit(ctx context.Context, id string, list []*input, options []sdk.EachOption) error {
	clear(e.outdated)
	if err := e.stageInputs(ctx, id, list); err != nil {
		return err
	}
	parcels := make([]parcel, len(list))
	for i, in := range list {
		p := parcel{N: in.number, Name: in.key, Stamp: in.listed}
		if in.key != encodeName(in.values[0]) {
			for _, value := range in.values {
				p.Values = append(p.Values, encodeName(value))
			}
		}
		if in.target != "" {
			p.Made = encodeName(filepath.Base(in.target))
		}
		parcels[i] = p
	}
	options = append(options, sdk.Queue(CommandQueue), retry(e.runner.Attempts))
	if e.runner.Parallel > 0 {
		options = append(options, sdk.MaxParallel(e.runner.Parallel))
	}
	task := sdk.Declare[parcel, done](CommandTask)
	workflow := sdk.NewWorkflow("map", func(all sdk.Ref[[]parcel]) sdk.Ref[[]done] { return sdk.Each(all, task, options...) })
	_, err := workflow.Submit(ctx, e.client, parcels, sdk.JobID(id),
		sdk.Header(commandHeader, string(e.command)), sdk.Header(storeHeader, e.address))
	return err
}

// stageInputs uploads the input files that are missing or outdated in the data store.
func (e *remoteExecutor) stageInputs(ctx context.Context, id string, list []*input) error {
	if !e.runner.in.files {
		return nil
	}
	there := map[string]data.Entry{}
	for f, err := range e.store.List(ctx, jobPrefix(id)+"in/") {
		if err != nil {
			return err
		}
		there[f.Name] = f
	}
	var mu sync.Mutex
	sent := uint64(0)
	all, ctx := errgroup.WithContext(ctx)
	all.SetLimit(maxUploads)
	for _, in := range list {
		all.Go(func() error {
			if ctx.Err() != nil {
				return context.Cause(ctx)
			}
			key, err := e.runner.cache.key(in)
			if err == nil {
				err = e.put(ctx, in.values[0], inputFile(id, in.key), there)
			}
			if err != nil {
				return fmt.Errorf("upload %s to the data store: %w", in, err)
			}
			mu.Lock()
			defer mu.Unlock()
			e.cacheKeys[in] = key
			sent++
			if sent%100 == 0 || sent == uint64(len(list)) {
				e.runner.display.Show(progress.Bar{Label: "send", State: "STARTED", Done: sent, Total: uint64(len(list))})
			}
			return nil
		})
	}
	return all.Wait()
}

func (e *remoteExecutor) put(ctx context.Context, path, name string, there map[string]data.Entry) error {
	file, err := openFile(ctx, path)
	if err != nil {
		return err
	}
	defer file.Close()
	if info, err := os.Stat(path); err == nil {
		if old, ok := there[name]; ok && old.Size == info.Size() && old.Changed.After(info.ModTime()) {
			return nil
		}
	}
	to, err := e.store.Create(ctx, name)
	if err != nil {
		return err
	}
	defer to.Abort()
	if _, err := io.Copy(to, file); err != nil {
		return err
	}
	return to.Commit(true)
}

func (e *remoteExecutor) reopen(ctx context.Context, id string, doc []byte) (keys []string, current bool, err error) {
	var parcels []parcel
	if err := json.Unmarshal(doc, &parcels); err != nil {
		return nil, false, err
	}
	for _, p := range parcels {
		keys = append(keys, p.Name)
		if in := e.runner.in.byKey[p.Name]; in != nil && p.Stamp != "" && p.Stamp != in.listed {
			e.outdated[in] = true
		}
	}
	status, err := e.client.Status(ctx, id)
	if err != nil {
		return nil, false, err
	}
	// Compare the commands too, because a resumed run may have a different --timeout.
	current = len(e.outdated) == 0 && status.GetHeaders()[commandHeader] == string(e.command)
	return keys, current, e.collect(ctx, id)
}

func (e *remoteExecutor) start(ctx context.Context, id string) {
	stopped, cancel := context.WithCancel(ctx)
	e.cancel = cancel
	e.working.Go(func() {
		for {
			if err := e.collect(stopped, id); err != nil && stopped.Err() == nil {
				e.runner.abort(err)
			}
			select {
			case <-stopped.Done():
				return
			case <-time.After(collectEvery):
			}
		}
	})
}

func (e *remoteExecutor) stop() error {
	if e.cancel != nil {
		e.cancel()
	}
	e.working.Wait()
	return nil
}

func (e *remoteExecutor) clean(ctx context.Context, id string) error {
	return e.store.Remove(ctx, "jobs/"+id+"/")
}

// collect processes the job's reports in the data store, and deletes them.
func (e *remoteExecutor) collect(ctx context.Context, id string) error {
	var all []string
	for f, err := range e.store.List(ctx, jobPrefix(id)+"out/") {
		if err != nil {
			return err
		}
		if !strings.HasPrefix(path.Base(f.Name), ".") { // a dot file is still being written
			all = append(all, f.Name)
		}
	}
	for _, file := range all {
		in, err := e.receive(ctx, file)
		if err == nil && in != nil && e.runner.in.files {
			err = e.store.Remove(ctx, inputFile(id, in.key))
		}
		if err == nil {
			err = e.store.Remove(ctx, file)
		}
		if err != nil {
			return fmt.Errorf("download a result: %w", err)
		}
	}
	return nil
}

// receive processes one report. It returns the input if the report completed it, and otherwise nil.
func (e *remoteExecutor) receive(ctx context.Context, file string) (*input, error) {
	from, err := e.store.Read(ctx, file, 0, -1)
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	} else if err != nil {
		return nil, err
	}
	defer from.Close()
	content := bufio.NewReaderSize(from, 64<<10)
	line, err := content.ReadBytes('\n')
	if err != nil && err != io.EOF {
		return nil, err
	}
	var r report
	if err != nil || json.Unmarshal(line, &r) != nil {
		return nil, nil // damaged: the input is recomputed
	}
	in := e.runner.in.byKey[r.Name]
	if in == nil || e.outdated[in] || e.runner.succeeded(in) {
		return nil, nil
	}
	e.runner.log.add(r.N, r.End, r.Args)
	e.runner.diagnose(in, r.End.Stderr)
	if r.Error != "" {
		e.runner.fail(in, r.End, r.Printed, errors.New(r.Error))
		return nil, nil
	}
	result := &record{}
	if e.runner.in.files {
		result.Stamps = []string{in.listed}
	}
	stdout, whole, err := e.runner.fetchOutput(ctx, in, result, func(to io.Writer) (int64, bool, error) {
		n, sum, err := copySum(to, content)
		return n, n == r.Size && sum == r.Sum, err
	})
	if !whole || err != nil {
		return nil, err
	}
	output := in.target
	if stdout != nil {
		output = stdout.Name()
	} else if r.Printed != "" {
		if stdout, err = e.runner.journal.spool(); err == nil {
			_, err = stdout.WriteString(r.Printed)
		}
	}
	if key := e.cacheKeys[in]; key != "" && err == nil {
		err = e.runner.cache.put(ctx, in, key, output)
	}
	if err != nil {
		if stdout != nil {
			discard(stdout)
		}
		return nil, err
	}
	return in, e.runner.succeed(in, result, stdout)
}
