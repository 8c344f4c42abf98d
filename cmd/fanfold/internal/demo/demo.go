package demo

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"time"

	"github.com/fanfold/fanfold/cmd/fanfold/internal/localcluster"
	"github.com/fanfold/fanfold/cmd/fanfold/internal/output"
	"github.com/fanfold/fanfold/cmd/fanfold/internal/progress"
	"github.com/fanfold/fanfold/docs/examples/textfiles"
	"github.com/fanfold/fanfold/sdk"
)

// Config configures the demo.
type Config struct {
	// Path is the directory of text files to process.
	Path string
	// Dir holds the data of the nodes and the logs of all processes. It must be empty at first.
	Dir string
	// Nodes and Workers are how many processes of each kind run.
	Nodes, Workers int
	// Kill selects the process to kill in each round.
	Kill Victim
	// Rounds is how many times the jobs run on the same cluster. The kill happens at a random
	// point, except in the first round, where it happens halfway through the map unless Kill is
	// Random.
	Rounds int
	// Seed seeds the random choices.
	Seed uint64
	// LeaseTTL is how long an unresponsive worker keeps its tasks.
	LeaseTTL time.Duration
	// Replay replays the log of a stopped node in an empty directory and returns the state hash at
	// an index.
	Replay func(ctx context.Context, data string, index uint64) (hash string, err error)
	// Open opens a URL in a browser. If it is nil, the URL is only printed.
	Open func(address string)
}

// slotsPerWorker is how many tasks a worker process of the demo runs at once.
const slotsPerWorker = 2

// run is the state of a running demo.
type run struct {
	Config
	display   *progress.Display
	random    *rand.Rand
	corpus    *textfiles.Corpus
	reference *reference // result of the sequential run; nil until the first round ends
	cluster   *localcluster.Cluster
	workers   []*worker
	client    *sdk.Client
	monitor   *monitor
	faults    int
}

// Run runs the demo and returns an error when any check fails.
func Run(ctx context.Context, display *progress.Display, config Config) (err error) {
	r := &run{Config: config, display: display, random: rand.New(rand.NewPCG(config.Seed, config.Seed))}
	started := time.Now()
	if err := r.findCorpus(); err != nil {
		return err
	}
	if err := r.start(ctx); err != nil {
		return errors.Join(err, r.stop())
	}
	for n := range r.Rounds {
		if err := r.round(ctx, n); err != nil {
			return errors.Join(fmt.Errorf("round %d of %d (seed %d): %w", n+1, r.Rounds, r.Seed, err), r.stop())
		}
	}
	err = r.finish(ctx)
	if err != nil {
		return fmt.Errorf("seed %d: %w", r.Seed, err)
	}
	r.note("")
	r.note("All checks passed: %d round(s), %d fault(s), %s in total.", r.Rounds, r.faults, output.Duration(time.Since(started)))
	return nil
}

// findCorpus lists the input files. It runs first, so that a bad path fails before any process
// starts.
func (r *run) findCorpus() error {
	corpus, err := textfiles.Find(r.Path)
	if err != nil {
		return fmt.Errorf("read the demo's input directory: %w", err)
	}
	if len(corpus.Files) == 0 || corpus.Bytes == 0 {
		return fmt.Errorf("no text files under %s: give a directory of text files after --demo", r.Path)
	}
	r.corpus = corpus
	r.note("Corpus: %d text files, %s, under %s", len(corpus.Files), output.Bytes(corpus.Bytes), corpus.Root)
	if corpus.Unreadable > 0 {
		r.note("        %d unreadable files or directories were skipped", corpus.Unreadable)
	}
	return nil
}

func (r *run) note(format string, args ...any) { r.display.Note(fmt.Sprintf(format, args...)) }
