package sdk

import (
	"bytes"
	"container/list"
	"crypto/rand"
	"crypto/sha256"
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"sync"
	"time"

	"github.com/oklog/ulid/v2"
	"google.golang.org/protobuf/proto"

	"github.com/fanfold/fanfold/dag"
	"github.com/fanfold/fanfold/dag/portable"
	"github.com/fanfold/fanfold/dag/wording"
	apiv1 "github.com/fanfold/fanfold/sdk/api/v1"
	"github.com/fanfold/fanfold/sdk/internal/warn"
)

// SubmitOption is an option of [Task.Submit], [Workflow.Submit] and [SubmitBatch].
type SubmitOption interface{ submitOption(*submitSettings) }

// submitFunc is an option that applies only to a submission.
type submitFunc func(*submitSettings)

func (o submitFunc) submitOption(s *submitSettings) { o(s) }

type submitSettings struct {
	job      apiv1.Job
	sent     submission        // the submission of job; embedded to save an allocation
	override []func(*settings) // options for all steps
	errs     []error
	deferred bool // the job is stored and submitted later, so a large input is not uploaded yet

	summary       string // see worker.SummaryHeader
	relativeStart bool   // RunIn has set the start time
}

// options returns the job's options, allocating them on first use.
func (s *submitSettings) options() *apiv1.JobOptions {
	if s.job.Options == nil {
		s.job.Options = new(apiv1.JobOptions)
	}
	return s.job.Options
}

// singleJobOnly reports whether an option is set that cannot apply to many jobs.
func (s *submitSettings) singleJobOnly() bool {
	return s.job.Id != "" || s.job.Key != "" || s.job.NotBeforeMs != 0 || s.job.GetOptions().GetStartByMs() != 0 || s.job.Signal != nil
}

func (s *submitSettings) fail(format string, args ...any) {
	s.errs = append(s.errs, fmt.Errorf(format, args...))
}

// JobID sets the job's ID, a ULID (see [NewJobID]), instead of generating one. An application that
// records the ID first can safely repeat the submission after a crash. If the ID exists with the
// same workflow name and input, Submit returns that job, even if options or steps have changed
// since; otherwise it fails with [ErrConflict].
//
// If [Unique] or [Throttle] returns another job, the ID is not stored. Use [JobKey] with those.
func JobID(id string) SubmitOption {
	return submitFunc(func(s *submitSettings) {
		if _, err := ulid.ParseStrict(id); err != nil {
			s.errs = append(s.errs, fmt.Errorf("JobID(%q): %w: not a ULID; to identify a job by a name of your own, use JobKey", id, ErrInvalid))
		}
		s.job.Id = id
	})
}

// NewJobID returns a new job ID.
func NewJobID() string { return ulid.MustNew(ulid.Now(), idEntropy).String() }

// idEntropy makes a process's job IDs ascend even within a millisecond, so that the nodes store the
// jobs of a bulk submission next to each other.
var idEntropy = &ulid.LockedMonotonicReader{MonotonicReader: ulid.Monotonic(rand.Reader, 0)}

// JobKey sets an idempotency key for the submission. For 24 h, and for as long as the job runs, a
// submission with the same key, workflow name and input returns the same job, even if it was purged
// or if options or steps have changed. One with another workflow or input fails with [ErrConflict].
// The key is shown with the job. An empty key is [ErrInvalid].
func JobKey(key string) SubmitOption {
	return submitFunc(func(s *submitSettings) {
		if key == "" { // a repeated submission would create a second job
			s.fail("JobKey: %w: the key is empty; for a job without a key, leave the option out", ErrInvalid)
		}
		s.job.Key = key
	})
}

// StartAt schedules the job to start at t. The resolution is 1 ms.
func StartAt(t time.Time) SubmitOption {
	return submitFunc(func(s *submitSettings) {
		s.job.NotBeforeMs, s.relativeStart = t.UnixMilli(), false
		if s.job.Options != nil {
			s.job.Options.StartInMs = 0
		}
	})
}

// RunIn delays the job by d. The cluster measures elapsed time from the submission, so wrong or
// adjusted clocks do not affect it.
func RunIn(d time.Duration) SubmitOption {
	checkUnit("RunIn", d)
	return submitFunc(func(s *submitSettings) {
		if d < 0 {
			s.errs = append(s.errs, fmt.Errorf("RunIn(%v): %w: negative", d, ErrInvalid))
		}
		s.options().StartInMs, s.relativeStart = milliseconds(d), true
		s.job.NotBeforeMs = time.Now().Add(d).UnixMilli() // for older clusters, which ignore StartInMs
	})
}

// Retain sets the job's retention: how long it is kept after it finishes.
func Retain(d time.Duration) SubmitOption {
	return submitFunc(func(s *submitSettings) {
		if d < time.Millisecond {
			s.fail("Retain(%v): %w: %s", d, ErrInvalid, unitRule)
		}
		s.job.RetainMs = milliseconds(d)
	})
}

// StartBy sets a job's expiry. If no task has started by t, the job is CANCELED with a reason that
// begins with EXPIRED. A time in the past causes [ErrInvalid].
func StartBy(t time.Time) SubmitOption {
	return submitFunc(func(s *submitSettings) { s.options().StartByMs = t.UnixMilli() })
}

// StartWithin is [StartBy] as a duration, measured by the cluster from the submission, or from
// [StartAt] if that is later.
func StartWithin(d time.Duration) SubmitOption {
	return submitFunc(func(s *submitSettings) {
		if d < time.Millisecond {
			s.fail("StartWithin(%v): %w: %s", d, ErrInvalid, unitRule)
		}
		s.options().StartWithinMs = milliseconds(d)
	})
}

// JobOption is an option of a whole job. NewTask and NewWorkflow take it as the default for their
// jobs, child jobs included; Submit, ThenJob, EachJob and Expand take it for the jobs they start.
// It has no effect where Then runs the task or workflow as part of another job.
type JobOption func(*submitSettings)

func (o JobOption) taskOption(s *settings) { s.job = append(s.job, o) }

func (o JobOption) workflowOption(s *settings) { s.job = append(s.job, o) }

func (o JobOption) submitOption(s *submitSettings) { o(s) }

// JobTimeout limits the duration of a whole job, including retries, from its submission or
// [StartAt]. When it expires, the job ends in FAILURE with the error type fanfold.Timeout, and is
// compensated. Default: none.
func JobTimeout(d time.Duration) JobOption {
	return func(s *submitSettings) {
		if d < time.Millisecond {
			s.fail("JobTimeout(%v): %w: %s", d, ErrInvalid, unitRule)
		}
		s.options().TimeoutMs = milliseconds(d)
	}
}

// Header attaches metadata, such as a trace or tenant ID, to a job. All its handlers can read it
// with [Headers]. A job may have 32 headers and 8 KiB of them in total.
func Header(name, value string) SubmitOption {
	return submitFunc(func(s *submitSettings) {
		o := s.options()
		if o.Headers == nil {
			o.Headers = map[string]string{}
		}
		o.Headers[name] = value
	})
}

// Partition sets a job's fairness key, typically a tenant ID, of at most 255 bytes. A queue shares
// its workers fairly between partitions, by weight, and limits can apply per partition. The
// default, "", is an ordinary partition.
func Partition(name string) SubmitOption {
	return submitFunc(func(s *submitSettings) { s.options().Partition = name })
}

// derivePartition sets a job's fairness key from its input, which the cluster cannot read once it
// is encrypted.
func (s *submitSettings) derivePartition(job RawJob, log *slog.Logger) {
	if s.job.Options.GetPartition() != "" || !bytes.Contains(job.Graph, []byte(`"partition_by"`)) {
		return
	}
	g, err := dag.Decode(job.Graph)
	if err != nil {
		return // the cluster rejects it
	}
	for i := range g.Steps {
		if step := &g.Steps[i]; step.Options.PartitionBy != "" && step.Input.Op == dag.OpInput {
			s.options().Partition = step.Options.PartitionOf(job.Input)
			if s.options().Partition != "" {
				warn.Once(log, step.Task, "PartitionBy sends a part of an encoded input in plain text: "+
					"to hide it, submit with a Partition that is a hash of it",
					"task", step.Task, "pointer", step.Options.PartitionBy)
			}
			return
		}
	}
}

// OnVersion pins a job and its child jobs to a worker version: only workers with that
// WorkerConfig.Version run their tasks.
func OnVersion(version string) SubmitOption {
	return submitFunc(func(s *submitSettings) {
		if !validName(version) {
			s.fail("OnVersion(%q): %w: %s", version, ErrInvalid, nameRule)
		}
		s.options().Version = version
	})
}

// UniqueScope says how long a job holds its unique key. At the latest, the key is released when the
// job has finished in any state and its compensation, if any, is over.
type UniqueScope string

const (
	// UntilDone holds the key until the job finishes. It is the default.
	UntilDone UniqueScope = "until-done"
	// UntilStart holds the key until the job's first task starts.
	UntilStart UniqueScope = "until-start"
)

// OnConflict says what happens to a submission whose unique key another job holds.
type OnConflict string

const (
	// ReturnExisting returns the job that holds the key; see [Job.Existing]. It is the default.
	ReturnExisting OnConflict = "existing"
	// Replace atomically cancels the job that holds the key, running or not, and replaces it.
	Replace OnConflict = "replace"
	// Reject fails the submission with [ErrExists].
	Reject OnConflict = "reject"
	// Wait creates the job and queues it for the key, so that the jobs of a key run one at a time, in
	// order of submission. A job that fails releases the key once it is compensated, and its retry
	// joins the end of the queue.
	Wait OnConflict = "wait"
)

// UniqueConfig configures [Unique]. The zero value of each field selects its default.
type UniqueConfig struct {
	// Key has at most 255 bytes, and is scoped to the namespace and the submitted task or workflow.
	// By default it is derived from the input, so equal inputs are duplicates however their JSON is
	// formatted.
	Key string
	// Scope is how long the job holds the key. Default UntilDone.
	Scope UniqueScope
	// TTL releases the key after this time even if the job is still running. Default: never.
	TTL time.Duration
	// OnConflict is what happens while another job holds the key. Default ReturnExisting.
	OnConflict OnConflict
	// SharedScope names a set of keys that all tasks and workflows with the same SharedScope have in
	// common, which makes a key a lock. It requires the policy Wait or Reject.
	SharedScope string
}

// Unique deduplicates jobs: at most one unfinished job holds a key. Retrying a finished job takes
// the key again, or fails with [ErrExists] if another job holds it. With the policy [Wait], it orders
// jobs instead.
func Unique(cfg UniqueConfig) SubmitOption {
	return uniqueOption(&apiv1.Unique{
		Mode: "unique", Key: cfg.Key, Scope: string(cfg.Scope), OnConflict: string(cfg.OnConflict), PeriodMs: milliseconds(cfg.TTL),
		SharedScope: cfg.SharedScope,
	}, cfg.TTL < 0)
}

// Throttle creates at most one job per key in a window of length d, whatever the job's outcome. The
// window starts with the submission that creates the job, and later submissions within it return
// that job; see [Job.Existing]. An empty key is derived from the input.
func Throttle(key string, d time.Duration) SubmitOption {
	return uniqueOption(&apiv1.Unique{Mode: "throttle", Key: key, PeriodMs: milliseconds(d)}, d < time.Millisecond)
}

// Debounce merges submissions that are less than d apart into one job, which all of them return.
// The job starts d after the last submission, with that submission's input, but no later than the
// given maximum after the first; 0 means no maximum. A submission after the job has started begins
// a new wait. The new job also waits for an older one that is running, and cancels one that is in a
// backoff, so the latest input is processed last.
//
// If a client repeats an earlier submission, as after a lost response, the old input does not come
// back: the cluster recognizes the last 32 submissions for 24 hours.
func Debounce(key string, d, most time.Duration) SubmitOption {
	bad := d < time.Millisecond || most < 0 || lacksUnit(most) || key == ""
	return uniqueOption(&apiv1.Unique{Mode: "debounce", Key: key, PeriodMs: milliseconds(d), MaxMs: milliseconds(most)}, bad)
}

// KeepLatest runs one job per key at a time, and keeps only the latest submission waiting behind
// it. A new submission cancels and replaces the waiting job.
func KeepLatest(key string) SubmitOption {
	return uniqueOption(&apiv1.Unique{Mode: "keep-latest", Key: key}, key == "")
}

func uniqueOption(u *apiv1.Unique, bad bool) SubmitOption {
	return submitFunc(func(s *submitSettings) {
		switch {
		case s.job.Options.GetUnique() != nil:
			s.fail("Unique, Throttle, Debounce, KeepLatest: %w: use only one of them, once", ErrInvalid)
		case bad:
			s.fail("%s key %q: %w: the period must be at least 1ms, and this mode may require an explicit key",
				u.Mode, u.Key, ErrInvalid)
		case len(u.Key) > 255:
			s.fail("%s key: %w: it has %d bytes, and the limit is 255: use a hash of it", u.Mode, ErrInvalid, len(u.Key))
		}
		s.options().Unique = proto.CloneOf(u) // an option may be used for many jobs
	})
}

// deriveUnique derives a missing unique key from the input. It must run before the codec, whose
// output for the same input may vary.
func (s *submitSettings) deriveUnique(input []byte) {
	if u := s.job.Options.GetUnique(); u != nil && u.Key == "" {
		u.Key = portable.InputKeyOfBytes(input)
		u.ByValue = portable.InputKeyOfValue(input)
		u.Derived = true
	}
}

// InBatch adds the job to a batch; see [Client.NewBatch]. If an existing job answers the
// submission, or a later one supersedes it, the batch waits for that job.
func InBatch(b *Batch) SubmitOption {
	return submitFunc(func(s *submitSettings) {
		if b == nil || b.id == "" {
			s.errs = append(s.errs, fmt.Errorf("InBatch: %w: the batch is nil", ErrInvalid))
			return
		}
		s.options().Batch = b.id
	})
}

// submitOption applies the option to every step of the job, overriding the graph. The job gets a
// rewritten graph, which the cluster stores once for each combination of graph and options.
func (o AnyOption) submitOption(s *submitSettings) { s.override = append(s.override, o) }

// overridden returns the graph with the options of a submission applied.
func overridden(graph []byte, opts []func(*settings)) ([]byte, error) {
	return (&submitSettings{override: opts}).overridden(graph)
}

// overridden also notes which options the submission sets to none.
func (sub *submitSettings) overridden(graph []byte) ([]byte, error) {
	opts := sub.override
	if len(opts) == 0 {
		return graph, nil
	}
	zero, full := settings{}, settings{options: everyOption}
	for _, o := range opts {
		o(&zero)
		o(&full)
	}
	if len(zero.errs) > 0 {
		return nil, fmt.Errorf("%w: %w", ErrInvalid, errors.Join(zero.errs...))
	}
	if len(zero.unset) > 0 {
		noDefaults(zero.unset)(sub)
	}
	// Functions cannot be compared, so the cache key is their effect on empty and on full options.
	effect, err := json.Marshal([]dag.Options{zero.options, full.options})
	if err != nil {
		return nil, err
	}
	key := sha256.Sum256(append(append(bytes.Clone(effect), 0), graph...))
	if out, ok := overrides.get(key); ok {
		return out, nil
	}
	g, err := dag.Decode(graph)
	if err != nil {
		return nil, fmt.Errorf("%w: %w", ErrInvalid, wording.Error(err))
	}
	queues := queuesOf(g)
	for i := range g.Steps {
		step := &g.Steps[i]
		if q := zero.options.Queue; q != "" {
			if err := moveQueue(step, q, queues); err != nil {
				return nil, fmt.Errorf("%w: %w", ErrInvalid, err)
			}
		}
		s := settings{options: step.Options}
		for _, o := range opts {
			o(&s)
		}
		if step.Kind != dag.StepTask {
			s.options.QueueWaitMS, s.options.PartitionBy = step.Options.QueueWaitMS, step.Options.PartitionBy
		}
		if s.options.PartitionBy != step.Options.PartitionBy {
			s.options.PartitionAs = nil
			if step.Types != "" && s.options.PartitionBy != "" { // the task has Go types
				s.options.PartitionAs = anyCase(s.options.PartitionBy)
			}
		}
		step.Options = s.options
	}
	_, out, err := encodeGraph(g)
	if err != nil {
		return nil, fmt.Errorf("%w: %w", ErrInvalid, err)
	}
	overrides.put(key, out)
	return out, nil
}

// everyOption has a nonzero value in each field that a submit option can set.
var everyOption = dag.Options{
	Queue: "-", Priority: 1, PartitionBy: "/", TimeoutMS: 1, HardTimeoutMS: 1, HeartbeatMS: 1, QueueWaitMS: 1, AtMostOnce: true,
	UndoUncertain: true,
	Retry: dag.Retry{MaxAttempts: 1, CrashLimit: 1, FirstMS: 1, FactorMilli: 1000, CapMS: 1, JitterPercent: 1, DeadlineMS: 1,
		PermanentOn: []string{"-"}, DiscardOn: []string{"-"}},
}

// overrideCache caches rewritten graphs: an application submits many jobs with few sets of options.
type overrideCache struct {
	mu     sync.Mutex // guards what follows
	graphs map[[32]byte]*list.Element
	byUse  list.List // of *cachedGraph, most recently used first
	bytes  int
}

type cachedGraph struct {
	key   [32]byte
	graph []byte
}

// The cache evicts the least recently used graphs to stay within a number and a total size.
const (
	overridesMax   = 256
	overridesBytes = 16 << 20
)

var overrides overrideCache

func (c *overrideCache) get(key [32]byte) ([]byte, bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	e := c.graphs[key]
	if e == nil {
		return nil, false
	}
	c.byUse.MoveToFront(e)
	return e.Value.(*cachedGraph).graph, true
}

func (c *overrideCache) put(key [32]byte, graph []byte) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.graphs == nil {
		c.graphs = make(map[[32]byte]*list.Element)
	}
	if c.graphs[key] != nil {
		return
	}
	c.graphs[key] = c.byUse.PushFront(&cachedGraph{key, graph})
	c.bytes += len(graph)
	for c.bytes > overridesBytes || len(c.graphs) > overridesMax {
		oldest := c.byUse.Remove(c.byUse.Back()).(*cachedGraph)
		delete(c.graphs, oldest.key)
		c.bytes -= len(oldest.graph)
	}
}
