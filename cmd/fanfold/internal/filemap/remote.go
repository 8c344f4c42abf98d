package filemap

import (
	"bufio"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"path"
	"path/filepath"
	"strings"
	"sync"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/fanfold/fanfold/cmd/fanfold/internal/exit"
	"github.com/fanfold/fanfold/cmd/fanfold/internal/progress"
	"github.com/fanfold/fanfold/cmd/fanfold/internal/resume"
	"github.com/fanfold/fanfold/sdk"
	"github.com/fanfold/fanfold/sdk/api/mapreduce"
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

	read     map[*input]*resume.Watch // the versions that the job's commands run with
	outdated map[*input]bool          // the job has an older version of these files
	received map[string]bool          // reports that were processed, but not deleted
	cancel   context.CancelFunc
	working  sync.WaitGroup
}

func newRemoteExecutor(client *sdk.Client, r *runner) (*remoteExecutor, error) {
	address, err := data.Address()
	if err != nil {
		return nil, err
	}
	e := &remoteExecutor{client: client, runner: r, address: address, read: map[*input]*resume.Watch{}, outdated: map[*input]bool{}}
	e.received = map[string]bool{}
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
	clear(e.read)
	if err := e.stageInputs(ctx, id, list); err != nil {
		return err
	}
	parcels := make([]parcel, len(list))
	for i, in := range list {
		p := parcel{N: in.number, Name: in.key, Stamp: e.stamp(in)}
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

// watch tracks the files that only an input's command names, from the first call on.
func (e *remoteExecutor) watch(in *input) *resume.Watch {
	if e.read[in] == nil {
		e.read[in] = e.runner.watch(in)
	}
	return e.read[in]
}

// stamp identifies the versions of an input and of those files.
func (e *remoteExecutor) stamp(in *input) string {
	stamp := e.watch(in).Start.Sum()
	if e.runner.in.bucket {
		stamp += in.listed
	}
	return stamp
}

// stageInputs uploads the input files that are missing in the data store.
func (e *remoteExecutor) stageInputs(ctx context.Context, id string, list []*input) error {
	if !e.runner.in.files {
		return nil
	}
	there := map[string]bool{}
	for f, err := range e.store.List(ctx, jobPrefix(id)+"in/") {
		if err != nil {
			return err
		}
		there[f.Name] = true
	}
	var mu sync.Mutex
	sent := uint64(0)
	all, ctx := errgroup.WithContext(ctx)
	all.SetLimit(maxUploads)
	for _, in := range list {
		read := e.watch(in).Start
		all.Go(func() error {
			if ctx.Err() != nil {
				return context.Cause(ctx)
			}
			if name := inputFile(id, in.key); !there[name] {
				if err := e.put(ctx, in, name, read); err != nil {
					return fmt.Errorf("upload %s to the data store: %w", in, err)
				}
			}
			mu.Lock()
			defer mu.Unlock()
			sent++
			if sent%100 == 0 || sent == uint64(len(list)) {
				e.runner.display.Show(progress.Bar{Label: "send", State: "STARTED", Done: sent, Total: uint64(len(list))})
			}
			return nil
		})
	}
	return all.Wait()
}

// put uploads an input, and fails unless its files still have the versions in read.
func (e *remoteExecutor) put(ctx context.Context, in *input, name string, read resume.Snapshot) error {
	file, err := openFile(ctx, in.values[0])
	if err != nil {
		return err
	}
	defer file.Close()
	to, err := e.store.Create(ctx, name)
	if err != nil {
		return err
	}
	defer to.Abort()
	if _, err := io.Copy(to, file); err != nil {
		return err
	}
	if changed := read.Changed(e.runner.watch(in).Start); changed != nil {
		return fmt.Errorf("%s changed meanwhile: run the same command line again", resume.List(changed))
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
		// The stamp of release 0.3 is the input's own.
		if in := e.runner.in.byKey[p.Name]; in != nil && ((e.stamp(in) != p.Stamp && p.Stamp != in.listed) || e.runner.sharedStale) {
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
	_, err := mapreduce.ClearJob(ctx, e.store, mapreduce.JobDir(id), e.cluster)
	return err
}

// cluster is a mapreduce.Caller.
func (e *remoteExecutor) cluster(ctx context.Context) string {
	known, err := e.client.KnownJobs(ctx)
	if err != nil {
		return ""
	}
	return known.ClusterId
}

// collect processes the job's reports in the data store. It deletes them and their inputs, unless
// another cluster holds them: a restored copy of this one may be running the same job.
func (e *remoteExecutor) collect(ctx context.Context, id string) error {
	var all []string
	for f, err := range e.store.List(ctx, jobPrefix(id)+"out/") {
		if err != nil {
			return err
		}
		writing := strings.HasPrefix(path.Base(f.Name), mapreduce.TempPrefix)
		if !writing && !e.received[f.Name] && mapreduce.IsOwnFile(f.Name) {
			all = append(all, f.Name)
		}
	}
	if len(all) == 0 {
		return nil
	}
	shared, err := mapreduce.HeldByOther(ctx, e.store, id, e.cluster)
	if err != nil {
		return err
	}
	for _, file := range all {
		in, err := e.receive(ctx, file)
		if err == nil && shared {
			e.received[file] = true
			continue
		}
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
	if in == nil || e.runner.succeeded(in) {
		return nil, nil
	}
	// Without an upload, the command may have edited a file on a disk that this machine shares.
	inPlace := !e.runner.in.files && r.Size == 0 && r.Error == "" && !e.runner.sharedStale
	if e.outdated[in] && !inPlace {
		return nil, nil
	}
	result, steady := &record{Read: e.watch(in).Start, Stamps: []string{in.listed}}, true
	if e.runner.in.files { // the command has read the uploaded copy
		err = e.runner.observeShared()
	} else {
		steady, err = e.runner.observe(in, e.watch(in), r.Size > 0, result)
	}
	if err != nil {
		return nil, err
	}
	e.runner.log.add(r.N, r.End, r.Args)
	e.runner.diagnose(in, r.End.Stderr)
	if r.Error != "" {
		e.runner.fail(in, r.End, r.Printed, errors.New(r.Error))
		return nil, nil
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
	if err == nil && steady {
		err = e.runner.cache.put(ctx, e.runner.cache.key(in, result.Read), output)
	}
	if err != nil {
		if stdout != nil {
			discard(stdout)
		}
		return nil, err
	}
	return in, e.runner.succeed(in, result, stdout)
}
