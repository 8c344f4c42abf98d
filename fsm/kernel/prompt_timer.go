package kernel

import "github.com/fanfold/fanfold/fsm/record"

// Some work cannot be done where its need arises, because the callers on the stack are still
// looking at the job: starting the next run, or delivering buffered signals in order of arrival. A
// plain timer costs a log entry and a millisecond each time. A prompt timer fires as soon as the
// command or timer that set it returns, and as a plain timer only when the entry's budget is spent.

// promptTimers is the list of the running operation. It is empty between operations, so it is no
// state that a restart could lose.
type promptTimers struct {
	active bool
	list   []item
}

// SetPromptTimer arranges for duty d right after the running command or timer, or else in 1 ms.
func (t *Tx) SetPromptTimer(d record.Duty, ref record.TaskRef) {
	due := t.SetTimerSoon(d, ref)
	if t.prompt.active {
		t.prompt.list = append(t.prompt.list, item{a: uint64(due), b: uint64(d), ref: ref})
	}
}

// SetTimerSoon arranges for duty d in 1 ms, once, and returns the due time.
func (t *Tx) SetTimerSoon(d record.Duty, ref record.TaskRef) (due int64) {
	due = t.Now + 1
	if key := record.KeyTimer(due, d, ref); t.Get(key) == nil {
		t.setNew(key, nil) // most are cleared before the next commit, and need no tombstone
		t.M.timers.push(item{a: uint64(due), b: uint64(d), ref: ref})
	}
	return due
}

// WithPromptTimers runs a command or timer, and then the prompt timers that it has set.
func (t *Tx) WithPromptTimers(op func()) {
	if t.prompt.active {
		op()
		return
	}
	t.prompt.active = true
	op()
	for n := 0; n < len(t.prompt.list) && !t.Spent(); n++ {
		i := t.prompt.list[n]
		if due, d := int64(i.a), record.Duty(i.b); t.Get(record.KeyTimer(due, d, i.ref)) != nil {
			t.ClearTimer(due, d, i.ref)
			t.Spend(2 * KeyCost)
			t.M.features.Fire(t, d, i.ref)
		}
	}
	t.prompt = promptTimers{}
}
