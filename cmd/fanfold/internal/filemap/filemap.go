// Package filemap runs a command for each of many files or lines, as a job that outlives this process, its machine's restart and
// the loss of nodes. The commands run on the machine on which the command line was typed.
package filemap

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"os"
	"slices"

	"github.com/fanfold/fanfold/cmd/fanfold/internal/exit"
	"github.com/fanfold/fanfold/cmd/fanfold/internal/output"
	"github.com/fanfold/fanfold/cmd/fanfold/internal/progress"
	"github.com/fanfold/fanfold/sdk"
	"github.com/fanfold/fanfold/sdk/data"
)

// Config is a command line.
type Config struct {
	Command  []string
	Pattern  string // of files; or
	Lines    string // a file with lines, or -
	In       io.Reader
	Output   string // folder; "": standard output
	Ext      string // of the files there; "": that of the input
	Parallel int
	Attempts int
	JobLog   string
	Fresh    bool // do not go on with an earlier job
	CopySlow bool // run the last items twice if they are slow
	// Need says how many results are enough; nil: all.
	Need sdk.EachOption
	// Reuse takes what the same command has made of the same input before, and keeps what it makes. nil: it does not.
	Reuse *data.Reuse
	// Remote runs the commands on workers that allow them, and not here.
	Remote   bool
	Out, Err io.Writer
	// Cluster is the address of the cluster that remembers what is done; "" is a node of this command line's own, with its data in
	// the folder that Connect gets.
	Cluster string
	Connect func(ctx context.Context, dir string) (client *sdk.Client, stop func() error, err error)
}

// Run runs the command for everything that no earlier run of the same command line has done.
func Run(ctx context.Context, c Config) (err error) {
	in, err := c.inputs(ctx)
	if err != nil {
		return err
	}
	note, err := c.note(in)
	if err != nil {
		return err
	}
	r := &runner{command: newTemplate(c.Command), in: in, out: c.Out, err: c.Err, display: progress.New(output.Behind(c.Err)), failed: map[string]error{}}
	if c.JobLog != "" {
		if r.log, err = openLog(c.JobLog); err != nil {
			return exit.With(exit.Usage, "", err)
		}
		defer func() { err = errors.Join(err, r.log.close()) }()
	}
	if c.Reuse != nil {
		if r.memory, err = remember(ctx, *c.Reuse, r.command, in); err != nil {
			return err
		}
	}
	node := note.path + ".node"
	client, stop, err := c.Connect(ctx, node)
	if err != nil {
		return err
	}
	defer func() {
		ended := err == nil
		if err = errors.Join(err, stop()); ended && err == nil && c.Cluster == "" { // there is nothing left to remember
			err = errors.Join(os.RemoveAll(node), os.Remove(note.path))
		}
	}()
	m := &mapping{Config: c, client: client, note: note, runner: r}
	if c.Remote {
		m.place, err = newElsewhere(client, r, note, c)
	} else {
		m.place = newHere(client, r, note, c)
	}
	if err != nil {
		return err
	}
	return m.run(ctx)
}

// note tells command lines apart by all that makes their results. Lines count themselves, files by their pattern: new ones may come.
func (c *Config) note(in *inputs) (note, error) {
	dir, err := os.Getwd()
	if err != nil {
		return note{}, err
	}
	place := ""
	if c.Remote {
		place = "elsewhere"
	}
	parts := append([]string{c.Cluster + place, dir, c.Pattern, c.Output, c.Ext, ""}, c.Command...)
	if c.Pattern == "" {
		parts = append(append(parts, ""), in.list...)
	}
	return newNote(parts...)
}

type mapping struct {
	Config
	client *sdk.Client
	note   note
	runner *runner
	place  place
}

// place is where the commands of a job run.
type place interface {
	// submit makes a job with an id for some inputs.
	submit(ctx context.Context, id string, names []string) error
	// inputs reads the inputs of a job out of the job's own.
	inputs(doc []byte) ([]string, error)
	// again prepares a job for its retry.
	again(ctx context.Context, id string, names []string) error
	// work is called for each job before it is waited for. Until stop, an error that ends all work is in ended.
	work(ctx context.Context, id string)
	ended() chan error
	stop() error
	// finish is called at the end of each job, of which so many items have succeeded. It returns what has to run again.
	finish(ctx context.Context, id string, names []string, items uint64, succeeded bool) (lost []string, err error)
	// settled reports whether there is nothing left to do for a job that has succeeded.
	settled(id string, names []string) bool
}

func (m *mapping) run(ctx context.Context) error {
	id, covered, err := m.earlier(ctx)
	if err != nil {
		return err
	}
	names := slices.Sorted(maps.Keys(covered)) // of the job
	defer m.place.stop()
	for {
		if id == "" {
			rest := slices.DeleteFunc(slices.Clone(m.runner.in.list), func(name string) bool { return covered[name] })
			if names, err = m.reuse(ctx, rest); err != nil {
				return err
			}
			for _, name := range rest {
				covered[name] = true
			}
			if len(names) == 0 {
				return m.place.stop()
			}
			id = sdk.NewJobID()
			if err := m.note.write(id); err != nil {
				return fmt.Errorf("save the job ID for resuming: %w", err)
			}
			m.runner.job.Store(&id)
			if err := m.place.submit(ctx, id, names); err != nil {
				return err
			}
		}
		m.runner.job.Store(&id)
		m.place.work(ctx, id)
		lost, err := m.follow(ctx, id, names)
		if err != nil {
			if ctx.Err() != nil {
				fmt.Fprintln(m.Err, "stopping; run the same command line to resume")
			}
			return errors.Join(err, m.place.stop())
		}
		if m.Need != nil && len(lost) == 0 {
			return m.place.stop() // what is new by now is not needed either
		}
		for _, name := range lost {
			delete(covered, name)
		}
		id = ""
	}
}

// reuse puts the results that earlier command lines have kept in their places, and returns for which inputs there is none.
func (m *mapping) reuse(ctx context.Context, names []string) (rest []string, err error) {
	if m.runner.memory == nil || m.Fresh {
		return names, nil
	}
	for _, name := range names {
		if ctx.Err() != nil {
			return nil, context.Cause(ctx)
		}
		taken, err := m.runner.memory.take(ctx, name, m.Out)
		if err != nil {
			return nil, fmt.Errorf("reuse the cached result for %s: %w", name, err)
		}
		if !taken {
			rest = append(rest, name)
		}
	}
	if n := len(names) - len(rest); n > 0 {
		fmt.Fprintf(m.Err, "%d of %d reused from the cache\n", n, len(names))
	}
	return rest, nil
}

// earlier finds the job of the same command line, if it has something left to do, and what it covers.
func (m *mapping) earlier(ctx context.Context) (id string, covered map[string]bool, err error) {
	covered = map[string]bool{}
	if id, err = m.note.job(); id == "" || err != nil || m.Fresh {
		return "", covered, err
	}
	status, err := m.client.Status(ctx, id)
	if errors.Is(err, sdk.ErrNotFound) {
		return "", covered, nil
	}
	if err != nil {
		return "", covered, err
	}
	var left uint64
	for _, s := range status.GetSteps() {
		left += s.GetTotal() - s.GetSucceeded()
	}
	state := sdk.State(status.GetState())
	if state == sdk.Canceled {
		return "", covered, nil
	}
	var doc bytes.Buffer
	if err := m.client.ReadInput(ctx, id, &doc); err != nil {
		return "", covered, err
	}
	list, err := m.place.inputs(doc.Bytes())
	if err != nil {
		return "", covered, err
	}
	switch state {
	case sdk.Success:
		if m.place.settled(id, list) {
			return "", covered, nil
		}
	case sdk.Failure:
		if err := m.place.again(ctx, id, list); err != nil {
			return "", covered, err
		}
		if err := m.client.Retry(ctx, id); err != nil {
			return "", covered, err
		}
		fmt.Fprintf(m.Err, "retrying %d failed inputs of job %s\n", left, id)
	default:
		fmt.Fprintf(m.Err, "resuming job %s: %d left\n", id, left)
	}
	for _, name := range list {
		covered[name] = true
	}
	return id, covered, nil
}

// follow shows the job until it ends, and returns what has to run again though it has succeeded.
func (m *mapping) follow(ctx context.Context, id string, names []string) (lost []string, err error) {
	ended := m.place.ended()
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	go func() {
		select {
		case err := <-ended: // a worker that cannot work
			ended <- err
			cancel(err)
		case <-ctx.Done():
		}
	}()
	var last *sdk.JobStatus
	for status, err := range m.client.Watch(ctx, id) {
		if err != nil {
			return nil, err
		}
		last = status
		m.runner.display.Show(progress.OfJob("", status)...)
	}
	m.runner.display.Finish()
	items := uint64(0)
	for _, s := range last.GetSteps() {
		items += s.GetSucceeded()
	}
	succeeded := sdk.State(last.GetState()) == sdk.Success
	if lost, err = m.place.finish(ctx, id, names, items, succeeded); err != nil || succeeded {
		return lost, err
	}
	return nil, m.failures(last)
}

// shownMax is how many failures are named.
const shownMax = 20

func (m *mapping) failures(last *sdk.JobStatus) error {
	if sdk.State(last.GetState()) == sdk.Canceled {
		return exit.With(exit.JobCanceled, "", fmt.Errorf("job %s was canceled: %s", last.GetId(), last.GetCancelReason()))
	}
	m.runner.mu.Lock()
	defer m.runner.mu.Unlock()
	names := slices.Sorted(maps.Keys(m.runner.failed))
	for i, name := range names {
		if i == shownMax {
			fmt.Fprintf(m.Err, "and %d more: fanfold job tasks %s\n", len(names)-i, last.GetId())
			break
		}
		fmt.Fprintf(m.Err, "failed: %s: %v\n", name, m.runner.failed[name])
	}
	var dead, total uint64
	for _, s := range last.GetSteps() {
		dead, total = dead+s.GetDead(), total+s.GetTotal()
	}
	return exit.With(exit.JobFailed, "run the same command line to retry only these, or add --fresh to run all", fmt.Errorf("%d of %d failed", dead, total))
}
