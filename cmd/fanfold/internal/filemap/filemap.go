// Package filemap implements `fanfold map`, which runs a command for each of many files or lines.
// The work is a job, so it survives the end of this process, a reboot and the loss of nodes.
//
// The job schedules and retries the commands. A local journal records what each successful command
// read and produced, and determines what a resumed run still has to do. A mapping submits and
// follows jobs, an executor runs their commands locally or on remote workers, and a runner records
// and prints the outcomes.
package filemap

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"regexp"
	"strings"
	"time"

	"github.com/fanfold/fanfold/cmd/fanfold/internal/exit"
	"github.com/fanfold/fanfold/cmd/fanfold/internal/output"
	"github.com/fanfold/fanfold/cmd/fanfold/internal/progress"
	"github.com/fanfold/fanfold/sdk"
	"github.com/fanfold/fanfold/sdk/data"
)

// Config holds the arguments and flags of one `fanfold map` command line.
type Config struct {
	Command []string

	// The inputs are the files that match Pattern, or else the combinations of Sources, or else the
	// lines of the file named Lines. The file name "-" reads from In.
	Pattern   string
	Sources   []Source
	Lines     string
	In        io.Reader
	Delimiter string         // separates lines; "" means a newline
	Encoding  string         // of lines without a byte order mark; "" keeps their bytes
	Columns   *regexp.Regexp // splits each line into values
	Link      bool           // pair the sources instead of combining them
	SkipEmpty bool

	Output    string // directory or bucket; "" means standard output
	Ext       string // extension of the files in Output; "" keeps the input's
	KeepOrder bool
	Tag       bool
	JobLog    string
	Out, Err  io.Writer

	Parallel int
	Attempts int
	Timeout  time.Duration // per attempt; 0 means none
	Halt     Halt
	Need     Amount // how many inputs must succeed; zero means all
	DryRun   bool   // only print the commands
	Fresh    bool   // ignore earlier progress
	// KeepFinished keeps the results of an earlier run even if their dependencies have changed.
	KeepFinished bool
	CopySlow     bool        // speculative execution: run slow items twice near the end
	Reuse        *data.Reuse // result cache settings; nil disables the cache
	Remote       bool        // run the commands on workers that allow them
	Env          []string    // NAME=VALUE, added to the commands' environment

	// Cluster is the address of the cluster that runs the job. If it is "", Connect starts an
	// embedded node with its data in dir.
	Cluster string
	Connect func(ctx context.Context, dir string) (client *sdk.Client, stop func() error, err error)
}

func (c *Config) stderr() io.Writer { return output.Behind(c.Err) }

// Run runs the command for every input that has no valid result from an unfinished earlier run of
// the same command line.
func Run(ctx context.Context, c Config) (err error) {
	c.Pattern, c.Output = withoutFileScheme(c.Pattern), withoutFileScheme(c.Output)
	if _, _, err := locate(c.Output); err != nil {
		return exit.With(exit.Usage, "", fmt.Errorf("--output: %w", err))
	}
	in, err := c.inputs(ctx)
	if err != nil {
		return err
	}
	r := &runner{Config: c, command: newTemplate(c.Command, in.columns), in: in, display: progress.New(c.stderr())}
	if info := regularFile(c.Out); info != nil {
		r.stdout = position{fileID(info), info.Size()}
	}
	if r.command.writesOut() && c.Output == "" {
		return exit.Usagef("{out} requires --output")
	}
	if c.DryRun {
		return r.dryRun(ctx)
	}
	note, err := c.note(in)
	if err != nil {
		return err
	}
	if r.journal, err = openJournal(note.path+".run", c.Fresh); err != nil {
		return err
	}
	r.shared = r.watchShared()
	if err = r.check(ctx); err == nil {
		err = r.connectAndRun(ctx, note)
		if observed := r.finishObserving(); err == nil {
			err = observed
		}
	}
	if err == nil { // there is nothing left to resume
		if err = os.Remove(note.path); errors.Is(err, fs.ErrNotExist) {
			err = nil
		}
		err = errors.Join(err, os.RemoveAll(note.path+".node"))
	}
	return errors.Join(err, r.journal.close(err == nil))
}

func withoutFileScheme(path string) string {
	if rest, ok := strings.CutPrefix(path, "file:///"); ok {
		return "/" + rest
	}
	return path
}

// finalizeInputs removes this command line's outputs from the inputs, and assigns each remaining
// input its key, number and target.
func (r *runner) finalizeInputs(ctx context.Context, earlier map[string]*record) error {
	if err := r.excludeOutputs(ctx, r.in, earlier); err != nil {
		return err
	}
	r.in.index()
	return r.assignTargets(r.in)
}

func (r *runner) dryRun(ctx context.Context) error {
	if err := r.finalizeInputs(ctx, nil); err != nil {
		return err
	}
	if err := checkOverwrites(r.in); err != nil {
		return err
	}
	out := bufio.NewWriter(r.Out)
	for i, in := range r.in.list {
		args, err := r.command.fill(binding{values: in.values, out: in.target, number: in.number, slot: i%max(r.Parallel, 1) + 1})
		if err != nil {
			return errors.Join(out.Flush(), exit.With(exit.Usage, "", err))
		}
		line := shellJoin(args)
		if r.command.shell {
			line = args[2]
		}
		if output.Terminal(r.Out) {
			line = output.Plain(line)
		}
		fmt.Fprintln(out, line)
	}
	return out.Flush()
}

func (r *runner) connectAndRun(ctx context.Context, n note) (err error) {
	if r.JobLog != "" {
		if r.log, err = openLog(r.JobLog); err != nil {
			return exit.With(exit.Usage, "", err)
		}
		defer func() { err = errors.Join(err, r.log.close()) }()
	}
	if r.Reuse != nil {
		if r.cache, err = openCache(ctx, *r.Reuse, r); err != nil {
			return err
		}
	}
	client, stop, err := r.Connect(ctx, n.path+".node")
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, stop()) }()
	m := &mapping{runner: r, client: client, note: n}
	if !r.Remote {
		m.executor = newLocalExecutor(client, r, n)
	} else if m.executor, err = newRemoteExecutor(client, r); err != nil {
		return err
	}
	return m.run(ctx)
}

// note returns the resume note of this command line, which is keyed by everything that affects the
// results. Input files are identified by their pattern, because they may be added or removed
// between runs.
func (c *Config) note(all *inputs) (note, error) {
	dir, err := os.Getwd()
	if err != nil {
		return note{}, err
	}
	place, columns := "", ""
	if c.Remote {
		place = "elsewhere"
	}
	if all.columns > 0 {
		columns = "columns"
	}
	parts := append([]string{c.Cluster + place, dir, c.Pattern, c.Output, c.Ext, columns}, c.Command...)
	if !all.files {
		parts = append(parts, "")
		for _, in := range all.list {
			parts = append(parts, keyOf(in.values))
		}
	}
	return newNote(parts...)
}
