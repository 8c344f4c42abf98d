package job

import (
	"cmp"
	"strings"

	"google.golang.org/protobuf/encoding/protowire"
	"google.golang.org/protobuf/proto"

	"github.com/fanfold/fanfold/fsm/fsmpb"
	"github.com/fanfold/fanfold/fsm/internal/record"
)

// A family is a top-level job with its attached children, at any depth, and the compensation jobs
// of all of them. The top-level job holds the unique key for the whole family, and counts for it as
// a schedule's running job. The members normally finish before the top-level job settles. But an
// operator may retry one member alone, later. That member is then recorded under the top-level job,
// which keeps its key and counts as running until the member has settled too.

// Family is a job's record of the retries of single members. Most jobs have none.
type Family struct {
	Retried uint64       // of a top-level job: the members that were retried alone and have not settled
	Top     record.JobID // of such a member: the job that counts it
}

// KeyFamily returns the key of a job's Family, which is also the prefix of its KeyRetried keys.
func KeyFamily(id record.JobID) []byte { return record.KeyData(id, record.PartAlone) }

// KeyRetried returns the key that lists a member in Family.Retried of its top-level job.
func KeyRetried(top, member record.JobID) []byte { return append(KeyFamily(top), member[:]...) }

func (f Family) Encode() []byte {
	e := record.NewEncoder(24)
	e.Uint(f.Retried)
	e.Raw(f.Top[:])
	return e
}

func DecodeFamily(b []byte) (f Family) {
	d := record.NewDecoder("family", b)
	f.Retried = d.Uint()
	copy(f.Top[:], d.Raw(len(f.Top)))
	d.End()
	return f
}

// ReadFamily returns a job's Family, which is zero if none is stored.
func ReadFamily(r Reader, id record.JobID) Family {
	if b := r.Get(KeyFamily(id)); b != nil {
		return DecodeFamily(b)
	}
	return Family{}
}

// Derived reports whether j is a child job or a compensation job.
func (j *Job) Derived() bool { return len(j.Opts.Parent) > 0 || len(j.Opts.UndoOf) > 0 }

// HoldsClaims reports whether j has a unique key or belongs to a schedule.
func (j *Job) HoldsClaims() bool { return j.Opts.Unique != nil || len(j.Opts.ScheduleId) > 0 }

// HasRetriedMembers reports whether a member of j's family was retried alone and has not settled.
// It is recorded only if j.HoldsClaims.
func (j *Job) HasRetriedMembers(r Reader) bool {
	mayHaveMembers := func() bool { return j.Plan.Graph.Parental() || j.Plan.Graph.Compensable() }
	return j.HoldsClaims() && mayHaveMembers() && ReadFamily(r, j.ID).Retried > 0
}

// Active reports whether j or its family is at work: j is unfinished or being compensated, or it
// has retried members.
func (j *Job) Active(r Reader) bool {
	return !j.State.Ended() || (j.Plan.Graph.Compensable() && Unsettled(r, j.ID)) || j.HasRetriedMembers(r)
}

// FamilyKey returns the hash of the unique key that j's family runs under, or nil. Throttle and
// debounce keys do not count, because they limit submissions and not what runs.
func (j *Job) FamilyKey() []byte {
	if u := j.Opts.Unique; u != nil && (u.Mode == fsmpb.Unique_UNIQUE || u.Mode == fsmpb.Unique_KEEP_LATEST) {
		h := UniqueHash(j.Namespace, j.Plan.Graph.Name, u)
		return h[:]
	}
	return j.Opts.TopKey
}

// FamilySchedule returns the ID of the schedule that j's family belongs to, or nil.
func (j *Job) FamilySchedule() []byte {
	if len(j.Opts.ScheduleId) > 0 {
		return j.Opts.ScheduleId
	}
	return j.Opts.TopSchedule
}

const optionScheduleID protowire.Number = 32

// JoinSchedule is for a member whose top-level job was purged. If that job belonged to a schedule,
// the member now belongs to the schedule itself.
func (j *Job) JoinSchedule() {
	if len(j.Opts.TopSchedule) > 0 {
		j.SetOption(optionScheduleID, string(j.Opts.TopSchedule))
	}
}

// scopeOfWorkflow starts a shared scope that stands for the keys of the workflow named by the rest.
// Users cannot name such a scope.
const scopeOfWorkflow = "="

// KeyOfCompensation returns the unique key for the compensation jobs of j, or nil. Only a job with
// the policy WAIT can be compensated while another holds its key.
func (j *Job) KeyOfCompensation() *fsmpb.Unique {
	if j.Opts.Unique.GetOnConflict() != fsmpb.Unique_WAIT {
		return nil
	}
	u := proto.CloneOf(j.Opts.Unique)
	u.SharedScope = cmp.Or(u.SharedScope, scopeOfWorkflow+j.Plan.Graph.Name)
	return u
}

// UniqueHash returns the hash that identifies a unique key. It includes the namespace, the workflow
// and the mode, so equal keys of different workflows conflict only in a shared scope.
func UniqueHash(namespace, workflow string, u *fsmpb.Unique) record.KeyHash {
	if own, ok := strings.CutPrefix(u.SharedScope, scopeOfWorkflow); ok {
		workflow = own
	} else if u.SharedScope != "" {
		workflow = "scope " + u.SharedScope // no workflow has a space in its name
	}
	kind, key := string([]byte{byte(u.Mode), 0}), u.Key
	if u.Derived {
		kind = string([]byte{byte(u.Mode), 1})
		if u.ByValue != "" {
			key = u.ByValue
		}
	}
	return record.KeyHashOf(namespace, workflow, kind, key)
}
