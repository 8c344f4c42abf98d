package queues

import (
	"maps"
	"slices"

	"github.com/fanfold/fanfold/fsm/fsmpb"
	"github.com/fanfold/fanfold/fsm/kernel"
)

// SetQueue changes the settings of a queue, for Client.SetQueue, and creates the queue if
// necessary. Settings that the command omits keep their values.
//
// Refusals: INVALID, TOO_LARGE (too many queues or weights).
func (t Tx) SetQueue(c *fsmpb.SetQueue) kernel.Answer {
	if !kernel.ValidName(c.Namespace) || !kernel.ValidName(c.Queue) {
		return kernel.No(kernel.CodeInvalid, "namespace and queue names must be 1 to 255 bytes, without control characters")
	}
	if r := t.M.CheckNames(c.Namespace, []string{c.Queue}, nil); r != nil {
		return kernel.Answer{Refusal: r}
	}
	if a := c.GetAgeingMs(); a < -1 || a >= kernel.AgeingOff {
		return kernel.No(kernel.CodeInvalid, "ageing is how many milliseconds of waiting raise a task by one priority level: give a positive number, 0 for the default (%d), or -1 to disable it", kernel.DefaultAgeingMS)
	}
	var old map[string]uint32
	if q := t.M.FindQueue(c.Namespace, c.Queue); q != nil {
		old = q.Weights
	}
	weights, r := mergeWeights(old, c.Weights)
	if r != nil {
		return kernel.Answer{Refusal: r}
	}
	if r := checkQuotaAndRetention(c); r != nil {
		return kernel.Answer{Refusal: r}
	}
	q := t.EnsureQueue(c.Namespace, c.Queue)
	t.setQuotaAndRetention(q, c)
	if c.AgeingMs != nil {
		q.AgeingMS = c.GetAgeingMs()
	}
	q.Weights = weights
	t.TouchQueue(q)
	return kernel.Answer{}
}

// mergeWeights applies changes to a queue's partition weights. It returns a new map, so that a
// refusal leaves the old one untouched.
func mergeWeights(old, change map[string]uint32) (map[string]uint32, *kernel.Refusal) {
	merged := maps.Clone(old)
	for _, name := range slices.Sorted(maps.Keys(change)) {
		w := change[name]
		switch {
		case !kernel.ValidPartition(name):
			return nil, kernel.Refuse(kernel.CodeInvalid, "a partition is at most 255 bytes without control characters")
		case w > kernel.WeightMax:
			return nil, kernel.Refuse(kernel.CodeInvalid, "partition %q: a weight must be from 1 to %d, or 0 to remove it", name, kernel.WeightMax)
		case w == 0:
			delete(merged, name)
			continue
		}
		if merged == nil {
			merged = make(map[string]uint32)
		}
		merged[name] = w
	}
	if len(merged) > kernel.WeightsMax {
		return nil, kernel.Refuse(kernel.CodeTooLarge, "a queue can have weights for at most %d partitions: set only those that differ from the default of 1", kernel.WeightsMax)
	}
	if len(merged) == 0 {
		return nil, nil
	}
	return merged, nil
}

// setPaused stops or resumes the dispatch of a queue's tasks.
func (t Tx) setPaused(q *kernel.Queue, paused bool) {
	q.Paused = paused
	t.TouchQueue(q)
	t.M.Look(q)
}
