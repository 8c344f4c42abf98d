// Package txtracker tracks the database transactions that one attempt of a task or step runs
// through package outbox. The worker reads the result when it reports the attempt.
package txtracker

import (
	"strings"
	"sync"
	"sync/atomic"

	apiv1 "github.com/fanfold/fanfold/sdk/api/v1"
)

// Task describes the attempt that calls package outbox.
type Task struct {
	Key       string // the idempotency key of the task or step
	Cluster   string // empty if the attempt has no cluster, as in a unit test
	Namespace string
	Attempt   *Attempt
}

// Attempt is the state of one attempt of a task, map item or step. The zero value is ready for use,
// and is safe for concurrent use.
type Attempt struct {
	// Running and Finished are sets of package outbox: the databases with an open transaction, and
	// the calls that have succeeded.
	Running, Finished sync.Map

	// commits counts the evidence that the key has changed a database. It is a count, because
	// transactions in several databases may add and withdraw theirs at the same time.
	commits  atomic.Int32
	conflict atomic.Pointer[error]
}

// NoteCommit records that a change may have committed under the attempt's key.
func (a *Attempt) NoteCommit() { a.commits.Add(1) }

// WithdrawCommit reverses one NoteCommit, after the database has rejected that commit.
func (a *Attempt) WithdrawCommit() { a.commits.Add(-1) }

// SetConflict records that the key's record contradicts the attempt. The first conflict is kept.
func (a *Attempt) SetConflict(err error) { a.conflict.CompareAndSwap(nil, &err) }

// Conflict returns the error of SetConflict, or nil. a may be nil.
func (a *Attempt) Conflict() error {
	if a == nil {
		return nil
	}
	if err := a.conflict.Load(); err != nil {
		return *err
	}
	return nil
}

// A rejection at a first attempt means "no effect": the cluster skips the compensation, and allows a
// retry under a new key. After a commit, that would lose or repeat the change. Until its upgrade to
// version 12 is finished, a cluster takes most permanent errors for rejections, so the message also
// gets a prefix. Its first half exempts an error there, and its second half is for people.
const prefix = "the outcome could not be reported: failed after a database commit: "

// maxMessage is how many bytes of a message the cluster keeps.
const maxMessage = 4 << 10

// Mark keeps the attempt's failure from being a rejection if a change may have committed. a may be nil.
func (a *Attempt) Mark(f *apiv1.Failure) {
	if a != nil && a.commits.Load() > 0 {
		mark(f)
	}
}

// KeepMark moves the prefix of a step's error to the front of a failure that quotes that error.
func KeepMark(f *apiv1.Failure) {
	if strings.Contains(f.GetError().GetMessage(), prefix) {
		mark(f)
	}
}

func mark(f *apiv1.Failure) {
	if f.Snooze || f.RateLimitedMs > 0 { // the cluster takes neither for a rejection
		return
	}
	f.NoEffect = false
	message := prefix + strings.Replace(f.Error.Message, prefix, "", 1)
	f.Error.Message = strings.ToValidUTF8(message[:min(len(message), maxMessage)], "")
}

// Lazy holds an Attempt that is created on first use, so that other tasks do not pay for it.
type Lazy struct{ attempt atomic.Pointer[Attempt] }

// Peek returns the Attempt, or nil if Get was never called.
func (l *Lazy) Peek() *Attempt { return l.attempt.Load() }

// Get returns the Attempt.
func (l *Lazy) Get() *Attempt {
	l.attempt.CompareAndSwap(nil, new(Attempt))
	return l.attempt.Load()
}
