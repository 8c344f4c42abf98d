package queues

import (
	"cmp"
	"maps"
	"slices"

	"github.com/fanfold/fanfold/fsm/fsmpb"
	"github.com/fanfold/fanfold/fsm/internal/dispatch"
	"github.com/fanfold/fanfold/fsm/internal/meta"
	"github.com/fanfold/fanfold/fsm/internal/refusal"
	"github.com/fanfold/fanfold/fsm/internal/revision"
	"github.com/fanfold/fanfold/fsm/internal/txn"
)

// SetQueue changes the settings of a queue, for Client.SetQueue, and creates the queue if
// necessary. Settings that the command omits keep their values.
//
// Refusals: INVALID, TOO_LARGE (too many queues or weights), CONFLICT (another revision).
func SetQueue(t *txn.Tx, c *fsmpb.SetQueue) txn.Answer {
	if !refusal.ValidName(c.Namespace) || !refusal.ValidName(c.Queue) {
		return txn.Reject(refusal.CodeInvalid, "namespace and queue names must be 1 to 255 bytes, without control characters")
	}
	if r := t.Env.CheckNames(c.Namespace, []string{c.Queue}, nil); r != nil {
		return txn.Answer{Refusal: r}
	}
	if a := c.GetAgeingMs(); a < -1 || a >= dispatch.AgeingOff {
		return txn.Reject(refusal.CodeInvalid,
			"ageing is how many milliseconds of waiting raise a task by one priority level: "+
				"give a positive number, 0 for the default (%d), or -1 to disable it",
			dispatch.DefaultAgeingMS)
	}
	var old map[string]uint32
	if q := t.Env.FindQueue(c.Namespace, c.Queue); q != nil {
		old = q.Weights
	}
	weights, r := mergeWeights(old, c.Weights)
	if r != nil {
		return txn.Answer{Refusal: r}
	}
	if r := cmp.Or(checkQuotaAndRetention(c), checkLatencyTarget(t, c), checkOrder(t, c),
		checkRevision(t, c, weights)); r != nil {
		return txn.Answer{Refusal: r}
	}
	q := t.EnsureQueue(c.Namespace, c.Queue)
	t.Env.UseQueue(q)
	setQuotaAndRetention(t, q, c)
	if c.AgeingMs != nil {
		q.AgeingMS = c.GetAgeingMs()
	}
	if c.LatencyTargetMs != nil {
		setLatencyTarget(t, q, c.GetLatencyTargetMs())
	}
	if c.StartedFirst != nil {
		q.SetOrder(c.GetStartedFirst())
	}
	q.Weights = weights
	t.TouchQueue(q)
	return txn.Answer{}
}

// queueCondition is a revision.Condition. Any job creates a queue, so there is no create-only.
type queueCondition struct{ *fsmpb.SetQueue }

func (queueCondition) GetCreateOnly() bool { return false }

// checkRevision compares the queue with the command's condition. weights are the merged ones.
func checkRevision(t *txn.Tx, c *fsmpb.SetQueue, weights map[string]uint32) *refusal.Refusal {
	if c.ExpectedRevision == "" || !t.Since(meta.VersionConditions) {
		return nil
	}
	q := t.Env.FindQueue(c.Namespace, c.Queue)
	if q == nil || q.Deleted {
		return revision.Check(queueCondition{c}, "a queue", "", false)
	}
	next := dispatch.Queue{Control: new(dispatch.QueueSettings)}
	next.AgeingMS = *cmp.Or(c.AgeingMs, &q.AgeingMS)
	next.StartedFirst = *cmp.Or(c.StartedFirst, &q.StartedFirst)
	next.Weights = weights
	if q.Control != nil {
		*next.Control = *q.Control
	}
	next.Control.LatencyTargetMS = *cmp.Or(c.LatencyTargetMs, &next.Control.LatencyTargetMS)
	if c.Budget != nil {
		next.Control.Budget, _ = budgetOf(c.Budget)
	}
	for i, keep := range []*fsmpb.Retention{c.Success, c.Failure, c.Canceled} {
		if keep != nil {
			next.Control.Keep[i], _ = retentionOf(keep)
		}
	}
	current := q.Revision()
	return revision.Check(queueCondition{c}, "a queue", current, next.Revision() == current)
}

func checkOrder(t *txn.Tx, c *fsmpb.SetQueue) *refusal.Refusal {
	if c.StartedFirst == nil {
		return nil
	}
	return txn.RequireVersion(t, meta.VersionStartedFirst, "the order of a queue needs")
}

func checkLatencyTarget(t *txn.Tx, c *fsmpb.SetQueue) *refusal.Refusal {
	if c.LatencyTargetMs == nil {
		return nil
	}
	if ms := c.GetLatencyTargetMs(); ms != 0 && (ms < 1000 || ms > LimitPeriodMax) {
		return refusal.New(refusal.CodeInvalid, "a latency target must be from 1 second to 30 days")
	}
	return txn.RequireVersion(t, meta.VersionOperations, "a latency target needs")
}

func setLatencyTarget(t *txn.Tx, q *dispatch.Queue, ms int64) {
	settings := t.Control(q)
	settings.LatencyTargetMS = ms
	if ms == 0 {
		settings.ResumedMS = 0 // it is stored only with a target
	}
	t.SaveControl(q)
}

// mergeWeights applies changes to a queue's partition weights. It returns a new map, so that a
// refusal leaves the old one untouched.
func mergeWeights(old, change map[string]uint32) (map[string]uint32, *refusal.Refusal) {
	merged := maps.Clone(old)
	for _, name := range slices.Sorted(maps.Keys(change)) {
		w := change[name]
		switch {
		case !refusal.ValidPartition(name):
			return nil, refusal.New(refusal.CodeInvalid, "a partition is at most 255 bytes without control characters")
		case w > dispatch.MaxWeight:
			return nil, refusal.New(refusal.CodeInvalid,
				"partition %q: a weight must be from 1 to %d, or 0 to remove it", name, dispatch.MaxWeight)
		case w == 0:
			delete(merged, name)
			continue
		}
		if merged == nil {
			merged = make(map[string]uint32)
		}
		merged[name] = w
	}
	if len(merged) > dispatch.MaxWeights {
		return nil, refusal.New(refusal.CodeTooLarge,
			"a queue can have weights for at most %d partitions: set only those that differ from the default of 1",
			dispatch.MaxWeights)
	}
	if len(merged) == 0 {
		return nil, nil
	}
	return merged, nil
}

// setPaused stops or resumes the dispatch of a queue's tasks.
func setPaused(t *txn.Tx, q *dispatch.Queue, paused bool) {
	q.Paused = paused
	if !paused && q.Control != nil && q.Control.LatencyTargetMS != 0 {
		q.Control.ResumedMS = t.Now
		t.SaveControl(q)
	}
	t.TouchQueue(q)
	t.Env.Look(q)
}

// knownQueue returns the queue that an operator's command names. It rejects an unknown name instead
// of creating the queue, because such a name is usually a typo.
func knownQueue(t *txn.Tx, namespace, name string) (*dispatch.Queue, *refusal.Refusal) {
	if q := t.Env.FindQueue(namespace, name); q != nil && !q.Deleted {
		return q, nil
	}
	return nil, refusal.New(refusal.CodeNotFound,
		"there is no queue %q in namespace %q: "+
			"no job or worker has used it yet; `fanfold queue list` lists the queues, and `fanfold queue set` creates one",
		refusal.Truncate(name, 64), refusal.Truncate(namespace, 64))
}

// PauseQueue stops the dispatch of a queue's tasks, for Client.PauseQueue. Running tasks continue,
// and queued tasks keep their positions. It is idempotent.
//
// Refusals: NOT_FOUND.
func PauseQueue(t *txn.Tx, c *fsmpb.PauseQueue) txn.Answer {
	return pauseOrResume(t, c.Namespace, c.Queue, true)
}

// ResumeQueue resumes the dispatch of a queue's tasks, for Client.ResumeQueue. Dispatch starts in
// the same entry. It is idempotent.
//
// Refusals: NOT_FOUND.
func ResumeQueue(t *txn.Tx, c *fsmpb.ResumeQueue) txn.Answer {
	return pauseOrResume(t, c.Namespace, c.Queue, false)
}

func pauseOrResume(t *txn.Tx, namespace, name string, paused bool) txn.Answer {
	q, r := knownQueue(t, namespace, name)
	if r != nil {
		return txn.Answer{Refusal: r}
	}
	if q.Paused != paused {
		setPaused(t, q, paused)
	}
	return txn.Answer{}
}

// DrainQueue makes a queue reject new jobs with QUEUE_DRAINING, for Client.DrainQueue. The tasks
// that are queued, and those that running jobs add later, still run. It is idempotent.
//
// Refusals: NOT_FOUND.
func DrainQueue(t *txn.Tx, c *fsmpb.DrainQueue) txn.Answer {
	return setDraining(t, c.Namespace, c.Queue, true)
}

// UndrainQueue makes a queue accept new jobs again, for Client.UndrainQueue. It is idempotent.
//
// Refusals: NOT_FOUND.
func UndrainQueue(t *txn.Tx, c *fsmpb.UndrainQueue) txn.Answer {
	return setDraining(t, c.Namespace, c.Queue, false)
}

func setDraining(t *txn.Tx, namespace, name string, draining bool) txn.Answer {
	q, r := knownQueue(t, namespace, name)
	if r != nil {
		return txn.Answer{Refusal: r}
	}
	if was := q.Control != nil && q.Control.Draining; was != draining {
		t.Control(q).Draining = draining
		t.SaveControl(q)
	}
	return txn.Answer{}
}

// Reset restores the default settings of a queue.
func Reset(t *txn.Tx, q *dispatch.Queue) {
	if q.Paused {
		setPaused(t, q, false)
	}
	q.AgeingMS, q.Weights = 0, nil
	q.SetOrder(t.Since(meta.VersionDefaultOrder))
	t.TouchQueue(q)
	if q.Control == nil {
		return
	}
	q.Control.Draining, q.Control.Budget = false, dispatch.Quota{}
	q.Control.LatencyTargetMS = 0
	q.Control.ResumedMS = 0
	for _, s := range dispatch.EndedStates {
		setRetention(t, q, s, dispatch.Retention{})
	}
	t.SaveControl(q)
}
