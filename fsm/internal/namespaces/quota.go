package namespaces

import (
	"github.com/fanfold/fanfold/fsm/fsmpb"
	"github.com/fanfold/fanfold/fsm/internal/dispatch"
	"github.com/fanfold/fanfold/fsm/internal/manage"
	"github.com/fanfold/fanfold/fsm/internal/meta"
	"github.com/fanfold/fanfold/fsm/internal/queues"
	"github.com/fanfold/fanfold/fsm/internal/record"
	"github.com/fanfold/fanfold/fsm/internal/refusal"
	"github.com/fanfold/fanfold/fsm/internal/revision"
	"github.com/fanfold/fanfold/fsm/internal/signals"
	"github.com/fanfold/fanfold/fsm/internal/txn"
)

// Quota limits a namespace's share of the cluster. A zero field means no limit.
type Quota struct {
	Jobs     uint64 // unfinished jobs
	Bytes    uint64 // total size of the inputs, results and replies of all its jobs
	Rate     uint64 // submissions per period; all of them may arrive in one burst
	PeriodMS int64  // the period of Rate
	Slots    uint64 // tasks that run at a time, enforced by a concurrency limit
}

// Revision returns "" if there is no quota.
func (q Quota) Revision() string {
	if q == (Quota{}) {
		return ""
	}
	var e record.Encoder
	e.Uints([]uint64{q.Jobs, q.Bytes, q.Rate, uint64(q.PeriodMS), q.Slots})
	return revision.Of(e)
}

func (q Quota) changedBy(c *fsmpb.SetNamespace) Quota {
	if c.Jobs != nil {
		q.Jobs = c.GetJobs()
	}
	if c.Bytes != nil {
		q.Bytes = c.GetBytes()
	}
	if c.Rate != nil {
		q.Rate = c.Rate.N
		q.PeriodMS = c.Rate.PeriodMs
		if q.Rate == 0 {
			q.PeriodMS = 0
		}
	}
	if c.Slots != nil {
		q.Slots = c.GetSlots()
	}
	return q
}

// namespace is the record of a namespace that has a quota or is being deleted.
type namespace struct {
	name string
	Quota
	id       uint64 // identifies its timer; before version 5, namespaces created in one entry share it
	arrival  uint64 // theoretical arrival time of the rate limiter (GCRA), in units of 1/Rate ms
	deletion        // zero unless the namespace is being deleted

	dirty bool
}

func (n *namespace) encode() []byte {
	e := record.NewEncoder(64)
	e.Uint(n.id)
	e.Uint(n.Jobs)
	e.Uint(n.Bytes)
	e.Uint(n.Rate)
	e.Int(n.PeriodMS)
	e.Uint(n.Slots)
	e.Uint(n.arrival)
	e.Byte(byte(n.stage))
	e.Int(n.dueMS)
	e.Raw(n.cursor[:])
	e.Uint(n.removed)
	e.Bool(n.found)
	return e
}

func decodeNamespace(name string, b []byte) *namespace {
	d := record.NewDecoder("namespace", b)
	n := &namespace{
		name: name, id: d.Uint(),
		Jobs: d.Uint(), Bytes: d.Uint(), Rate: d.Uint(), PeriodMS: d.Int(), Slots: d.Uint(),
		arrival: d.Uint(),
	}
	n.stage, n.dueMS = stage(d.Byte()), d.Int()
	copy(n.cursor[:], d.Raw(len(n.cursor)))
	n.removed, n.found = d.Uint(), d.Bool()
	d.End()
	return n
}

func keyNamespace(name string) []byte { return append(record.NewKey(record.TagNamespace), name...) }

func parseNamespace(k []byte) (name string) { return string(k[1:]) }

const (
	// namespacesMax limits the number of namespace records, all of which are kept in memory.
	namespacesMax = 10_000
	// quotaMax limits a quota of jobs or bytes, so that sums of quotas cannot overflow.
	quotaMax = 1 << 60
	rateMax  = 1_000_000
	// periodMax limits the period of a rate, so that the limiter's arithmetic cannot overflow.
	periodMax = 24 * 3600 * 1000
)

// SetNamespace sets the quotas of a namespace. Quotas that the command
// omits keep their values.
//
// Refusals: INVALID, TOO_LARGE (too many namespaces have quotas), CONFLICT (the namespace is being
// deleted, or the condition is not met).
func SetNamespace(t *txn.Tx, c *fsmpb.SetNamespace) txn.Answer {
	n := allNamespaces(t)[c.Name]
	switch {
	case !t.Since(meta.VersionNamespaces):
		return txn.Reject(refusal.CodeInvalid,
			"namespace quotas need cluster version %d: run `fanfold cluster upgrade finish`", meta.VersionNamespaces)
	case !refusal.ValidName(c.Name):
		return txn.Reject(refusal.CodeInvalid, "a namespace name must be 1 to 255 bytes, without control characters")
	case c.GetJobs() > quotaMax || c.GetBytes() > quotaMax || c.GetSlots() > queues.LimitNMax:
		return txn.Reject(refusal.CodeInvalid,
			"a namespace quota can be at most 2^60 jobs or bytes, and %d slots; 0 means no quota", queues.LimitNMax)
	case c.Rate != nil && (c.Rate.N > rateMax || (c.Rate.N > 0 && (c.Rate.PeriodMs <= 0 || c.Rate.PeriodMs > periodMax))):
		return txn.Reject(refusal.CodeInvalid, "a rate must be 1 to %d submissions per period of 1 ms to a day", rateMax)
	case n != nil && n.stage != 0:
		return txn.Answer{Refusal: n.beingDeleted()}
	case n == nil && len(allNamespaces(t)) >= namespacesMax:
		return txn.Reject(refusal.CodeTooLarge,
			"%d namespaces have quotas, the maximum: remove one with `fanfold namespace set NAME --jobs none`",
			namespacesMax)
	}
	var old Quota
	if n != nil {
		old = n.Quota
	}
	next := old.changedBy(c)
	if revision.IsSet(c) && t.Since(meta.VersionConditions) {
		if r := revision.Check(c, "a namespace with quotas", old.Revision(), next == old); r != nil {
			return txn.Answer{Refusal: r}
		}
	}
	if n == nil {
		n = addNamespace(t, c.Name)
	}
	n.Quota = next
	if c.Rate != nil {
		n.arrival = 0
	}
	if c.Slots != nil {
		queues.SetSlots(t, n.name, n.Slots)
	}
	if n.Quota == (Quota{}) {
		deleteRecord(t, n)
		return txn.Answer{}
	}
	t.Set(keyNamespace(n.name), n.encode())
	return txn.Answer{}
}

func addNamespace(t *txn.Tx, name string) *namespace {
	n := &namespace{name: name, id: t.Index}
	if t.Since(meta.VersionNamespaceIDs) { // the log index is not unique: one entry can create several
		n.id = t.NextSeq()
	}
	allNamespaces(t)[name] = n
	return n
}

func deleteRecord(t *txn.Tx, n *namespace) {
	delete(allNamespaces(t), n.name)
	t.Del(keyNamespace(n.name))
}

// retryMS is the retry delay suggested to a caller that is over quota. Queue quotas use the same
// one.
const retryMS = 1000

// Admit applies a namespace's quotas to a new job. Jobs that the cluster has already committed to,
// such as batch callbacks, are exempt. Jobs from webhooks and schedules are exempt from the rate
// limit.
func Admit(t *txn.Tx, c *fsmpb.SubmitJob, o *fsmpb.JobOptions, from txn.Origin) *refusal.Refusal {
	if len(allNamespaces(t)) == 0 {
		return nil
	}
	n := allNamespaces(t)[c.Namespace]
	switch {
	case n == nil:
		return nil
	case n.stage != 0:
		return n.beingDeleted()
	case from == txn.FromCluster:
		return nil
	}
	var used dispatch.Usage
	if s := t.Env.FindSpace(n.name); s != nil {
		used = s.Total
	}
	if b := (dispatch.Quota{Jobs: n.Jobs, Bytes: n.Bytes}); !queues.Spares(&b, used, from) {
		if r := n.checkQuota(t, used); r != nil {
			return r
		}
	}
	if n.Rate == 0 || from == txn.FromWebhook || len(o.GetScheduleId()) > 0 {
		return nil
	}
	return checkRate(t, n)
}

// checkQuota rejects a submission if the namespace is at its quota of jobs or bytes.
func (n *namespace) checkQuota(t *txn.Tx, used dispatch.Usage) *refusal.Refusal {
	var r *refusal.Refusal
	switch {
	case n.Jobs > 0 && used.Jobs >= n.Jobs:
		r = refusal.New(refusal.CodeOverBudget, t.StoredText(
			"namespace %s has %d unfinished jobs, and its quota is %d: "+
				"submit again when some have finished, add workers, or raise the quota with `fanfold namespace set %s --jobs N`",
			"namespace %s has %d unfinished jobs, and may have %d: "+
				"submit again when some have ended, add workers, or raise the bound by `fanfold namespace set %s --jobs N`"),
			n.name, used.Jobs, n.Jobs, n.name)
	case n.Bytes > 0 && used.Bytes >= n.Bytes:
		r = refusal.New(refusal.CodeOverBudget, t.StoredText(
			"namespace %s holds %d bytes of inputs and results, and its quota is %d: "+
				"submit again when jobs were purged, shorten retention, or raise the quota with `fanfold namespace set %s --bytes SIZE`",
			"namespace %s holds %d bytes of inputs and results, and may hold %d: "+
				"submit again when jobs were purged, keep them for less long, or raise the bound by `fanfold namespace set %s --bytes SIZE`"),
			n.name, used.Bytes, n.Bytes, n.name)
		r.Message += manage.KeptHint(t, n.name)
	default:
		return nil
	}
	r.RetryAfterMS = retryMS
	return r
}

// checkRate counts a submission against the rate limit, or rejects it with the delay after which it
// would be accepted.
func checkRate(t *txn.Tx, n *namespace) *refusal.Refusal {
	now := uint64(max(t.Now, 0)) * n.Rate
	at := max(n.arrival, now)
	if slack := (n.Rate - 1) * uint64(n.PeriodMS); at-now > slack {
		r := refusal.New(refusal.CodeOverloaded, t.StoredText(
			"namespace %s has reached its rate limit of %d jobs in %d ms: "+
				"submit more slowly, or raise it with `fanfold namespace set %s --rate N/PERIOD`",
			"namespace %s may submit %d jobs in %d ms, and has: "+
				"submit more slowly, or raise the bound by `fanfold namespace set %s --rate N/PERIOD`"),
			n.name, n.Rate, n.PeriodMS, n.name)
		r.RetryAfterMS = int64((at-now-slack)/n.Rate) + 1
		r.Rate = n.Rate
		r.PeriodMS = n.PeriodMS
		return r
	}
	n.arrival = at + uint64(n.PeriodMS)
	if !n.dirty {
		n.dirty = true
		m := memoryOf(t.Env)
		m.touched = append(m.touched, n)
	}
	return nil
}

// AtQuota reports whether a namespace has reached its quota of unfinished jobs.
func AtQuota(t *txn.Tx, name string) bool {
	n, s := allNamespaces(t)[name], t.Env.FindSpace(name)
	return n != nil && s != nil && n.Jobs > 0 && s.Total.Jobs >= n.Jobs
}

// SendSignal is signals.SendSignal, but rejects a new request while replies alone fill a quota of
// bytes. Jobs that fill it are no reason to: they may need the request in order to finish.
func SendSignal(t *txn.Tx, c *fsmpb.SendSignal) txn.Answer {
	if c.Request && repliesFillQuota(t, c.Namespace) && signals.IsNewRequest(t, c) {
		r := refusal.New(refusal.CodeOverBudget,
			"stored replies fill the quota of bytes: free them with `fanfold namespace purge-replies %s`, or raise the quota", c.Namespace)
		r.RetryAfterMS = retryMS
		return txn.Answer{Refusal: r}
	}
	return signals.SendSignal(t, c)
}

// repliesFillQuota reports whether a namespace's replies fill its own quota or the cluster's.
func repliesFillQuota(t *txn.Tx, name string) bool {
	quota := uint64(quotaMax)
	if n := allNamespaces(t)[name]; n != nil && n.Bytes > 0 {
		quota = n.Bytes
	}
	if b := t.Env.ClusterQuota(); b != nil && b.Budget.Bytes > 0 {
		quota = min(quota, b.Budget.Bytes)
	}
	s := t.Env.FindSpace(name)
	if s == nil || s.Total.Bytes < quota {
		return false
	}
	var replies uint64
	for _, id := range s.Queues {
		replies += t.Env.QueueByID(id).ReplyBytes
	}
	return replies >= quota
}

// Deleting rejects a command that would start work in a namespace that is being deleted.
func Deleting(t *txn.Tx, name string) *refusal.Refusal {
	if n := allNamespaces(t)[name]; n != nil && n.stage != 0 && t.Since(meta.VersionQueueRules) {
		return n.beingDeleted()
	}
	return nil
}
