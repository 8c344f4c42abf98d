package durable

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"sync"

	"github.com/fanfold/fanfold/sdk"
	apiv1 "github.com/fanfold/fanfold/sdk/api/v1"
	"github.com/fanfold/fanfold/sdk/internal/journalexport"
	"github.com/fanfold/fanfold/sdk/internal/replay"
)

// Report is the result of [Check].
type Report struct {
	Checked  int       // how many journals were replayed
	Findings []Finding // ordered by job
}

// Finding is a job that the checked code would not continue as it should.
type Finding struct {
	Job, Function string
	Version       string // of the workers that the job is pinned to, which may keep their code
	Verdict       Verdict
	Entry         uint64 // where the code departs from the journal; 0 for [Fails]
	Reason        string
}

// Verdict says what would happen to a job.
type Verdict string

const (
	Held       Verdict = "would be held"
	Fails      Verdict = "would fail"
	Deviates   Verdict = "would deviate"      // it continues, because its run was recorded as lenient
	LosesValue Verdict = "would lose a value" // it continues, but a field seems to have been renamed
)

// String describes the finding in one line.
func (f Finding) String() string {
	at := ""
	if f.Entry > 0 {
		at = fmt.Sprintf(" at entry %d", f.Entry)
	}
	return fmt.Sprintf("job %s of %s %s%s: %s", f.Job, f.Function, f.Verdict, at, f.Reason)
}

// parallelChecks is how many jobs Check reads and replays at a time.
const parallelChecks = 8

// Check replays the unfinished jobs in the client's namespace against the functions among units, which
// are what the worker registers. Run it before a deploy. It runs the bodies of the functions, several at
// a time, but no step and no interceptor. It changes nothing, and needs only a token with the role read.
// The error means that the check is incomplete.
func Check(ctx context.Context, client *sdk.Client, units ...sdk.Registrable) (Report, error) {
	c, err := newChecker(units)
	if err != nil {
		return Report{}, err
	}
	ctx, abort := context.WithCancelCause(ctx)
	defer abort(nil)
	var running sync.WaitGroup
	slots := make(chan struct{}, parallelChecks)
	for _, name := range slices.Sorted(maps.Keys(c.functions)) {
		// A filter by state would miss a job that is paused or resumed meanwhile.
		for job, err := range client.List(ctx, sdk.JobFilter{Task: name}) {
			if err != nil {
				abort(err)
				break
			}
			if sdk.StateOf(job).Ended() {
				continue
			}
			slots <- struct{}{}
			running.Go(func() {
				defer func() { <-slots }()
				if err := c.checkJob(ctx, client, job.Id, name); err != nil && !errors.Is(err, sdk.ErrNotFound) {
					abort(err)
				}
			})
		}
	}
	running.Wait()
	return c.finish(context.Cause(ctx))
}

// SaveJournal returns the journals of a job, in any state, as a JSON file for [CheckJournal]. The file
// has the job's data without the protection of a codec.
func SaveJournal(ctx context.Context, client *sdk.Client, job string) ([]byte, error) {
	status, err := client.Status(ctx, job)
	if err != nil {
		return nil, err
	}
	var all []*journalexport.Journal
	for i, step := range status.Steps {
		if hasJournal(step) {
			j, err := journalexport.Read(ctx, client, status, i)
			if err != nil {
				return nil, fmt.Errorf("durable: %w", err)
			}
			all = append(all, j)
		}
	}
	if len(all) == 0 {
		return nil, fmt.Errorf("durable: %w: job %s has started no function", sdk.ErrNotFound, job)
	}
	return journalexport.Encode(ctx, all)
}

// CheckJournal is [Check] for a file from [SaveJournal], and needs no cluster.
func CheckJournal(ctx context.Context, file []byte, units ...sdk.Registrable) (Report, error) {
	c, err := newChecker(units)
	if err != nil {
		return Report{}, err
	}
	all, err := journalexport.Decode(file)
	if err != nil {
		return c.finish(fmt.Errorf("%w: the file is not from SaveJournal: %w", sdk.ErrInvalid, err))
	}
	for _, j := range all {
		if err == nil && c.functions[j.Task.Kind] != nil {
			err = c.check(ctx, j, "")
		}
	}
	if err == nil && c.report.Checked == 0 {
		err = fmt.Errorf("%w: the journal is of function %s, which is not among those given", sdk.ErrInvalid, all[0].Task.Kind)
	}
	return c.finish(err)
}

// hasJournal reports whether a step is a function whose input is known.
func hasJournal(s *apiv1.StepStatus) bool {
	return s.Function && s.State != "BLOCKED" && s.State != "SKIPPED"
}

type checker struct {
	functions map[string]replay.Function
	mu        sync.Mutex // guards report
	report    Report
}

func newChecker(units []sdk.Registrable) (*checker, error) {
	functions, err := sdkInternals.ForDryRun(units)
	if err == nil && len(functions) == 0 {
		err = errors.New("no durable function with a body was given")
	}
	if err != nil {
		return nil, fmt.Errorf("durable: check: %w: %w", sdk.ErrInvalid, err)
	}
	return &checker{functions: functions}, nil
}

func (c *checker) checkJob(ctx context.Context, client *sdk.Client, id, function string) error {
	job, err := client.Status(ctx, id)
	if err != nil || sdk.StateOf(job).Ended() {
		return err
	}
	for i, step := range job.Steps {
		if step.Task != function || !hasJournal(step) || slices.Contains([]string{"SUCCESS", "DEAD", "CANCELED", "UNDONE"}, step.State) {
			continue
		}
		j, err := journalexport.Read(ctx, client, job, i)
		if err == nil {
			err = c.check(ctx, j, job.Version)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

func (c *checker) check(ctx context.Context, j *journalexport.Journal, version string) error {
	r, err := j.Replay(ctx, c.functions[j.Task.Kind])
	if err != nil {
		return fmt.Errorf("replay job %s: %w", j.Task.Job, err)
	}
	f := Finding{Job: j.Task.Job, Function: j.Task.Kind, Version: version}
	switch held, _ := r.Err.(*replay.HeldError); {
	case held != nil:
		f.Verdict, f.Entry, f.Reason = Held, held.Entry, held.Err.Error()
	case r.Err != nil:
		f.Verdict, f.Reason = Fails, r.Err.Error()
	case r.Deviation != nil:
		f.Verdict, f.Entry, f.Reason = Deviates, r.Deviation.Entry, r.Deviation.Err.Error()
	case r.Loss != nil:
		f.Verdict, f.Entry, f.Reason = LosesValue, r.Loss.Entry, r.Loss.Err.Error()
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	c.report.Checked++
	if f.Verdict != "" {
		c.report.Findings = append(c.report.Findings, f)
	}
	return nil
}

func (c *checker) finish(err error) (Report, error) {
	slices.SortStableFunc(c.report.Findings, func(a, b Finding) int { return cmp.Compare(a.Job, b.Job) })
	if err != nil {
		err = fmt.Errorf("durable: check: %w", err)
	}
	return c.report, err
}
