package sdk

import (
	"fmt"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/fanfold/fanfold/dag/inputkey"
	apiv1 "github.com/fanfold/fanfold/sdk/api/v1"
)

// UniqueScope says how long a job holds its unique key. At the latest, the key is released when the
// job has finished in any state and its compensation, if any, is over.
type UniqueScope string

const (
	// UntilDone holds the key until the job finishes. It is the default.
	UntilDone UniqueScope = "until-done"
	// UntilSuccess is equivalent to UntilDone: a failed or canceled job releases its key too.
	UntilSuccess UniqueScope = "until-success"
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
}

// Unique deduplicates jobs: at most one unfinished job holds a key. Retrying a finished job takes
// the key again, or fails with [ErrExists] if another job holds it.
func Unique(cfg UniqueConfig) SubmitOption {
	return uniqueOption(&apiv1.Unique{
		Mode: "unique", Key: cfg.Key, Scope: string(cfg.Scope), OnConflict: string(cfg.OnConflict), PeriodMs: milliseconds(cfg.TTL),
	}, cfg.TTL < 0)
}

// Throttle creates at most one job per key in a window of length d, whatever the job's outcome. The
// window starts with the submission that creates the job, and later submissions within it return
// that job; see [Job.Existing]. An empty key is derived from the input.
func Throttle(key string, d time.Duration) SubmitOption {
	return uniqueOption(&apiv1.Unique{Mode: "throttle", Key: key, PeriodMs: milliseconds(d)}, d <= 0)
}

// Debounce merges submissions that are less than d apart into one job, which all of them return.
// The job starts d after the last submission, with that submission's input, but at most most after
// the first; 0 means no maximum. A submission after the job has started begins a new wait.
func Debounce(key string, d, most time.Duration) SubmitOption {
	bad := d <= 0 || most < 0 || key == ""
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
			s.fail("%s key %q: %w: the period must be positive, and this mode may require an explicit key", u.Mode, u.Key, ErrInvalid)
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
		u.Key = inputkey.OfBytes(input)
		u.ByValue = inputkey.OfValue(input)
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
