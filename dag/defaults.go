package dag

import (
	"bytes"
	"cmp"
	"encoding/json"
	"fmt"
	"slices"

	"github.com/fanfold/fanfold/dag/portable"
)

// MaxDefaults is the maximum size of one task's encoded defaults, in bytes.
const MaxDefaults = 8 << 10

// OptionalDefaults names the options whose zero value means "none". A graph cannot tell that from
// an omission, so a submission lists those that defaults must leave alone.
var OptionalDefaults = []string{"timeout_ms", "hard_timeout_ms", "heartbeat_ms", "queue_wait_ms", "partition_by", "retry.deadline_ms"}

// ParseDefaults reads and validates the options that a worker has declared for a task. It ignores
// options that cannot be defaults, and unknown ones, which a newer worker may send.
func ParseDefaults(data []byte) (Options, error) {
	if len(data) > MaxDefaults {
		return Options{}, fmt.Errorf("they have %d bytes; the maximum is %d", len(data), MaxDefaults)
	}
	var all Options
	if err := json.Unmarshal(data, &all); err != nil {
		return Options{}, explain[Options](err, data, false)
	}
	o := Options{
		Queue: all.Queue, Priority: all.Priority, TimeoutMS: all.TimeoutMS, HardTimeoutMS: all.HardTimeoutMS,
		HeartbeatMS: all.HeartbeatMS, QueueWaitMS: all.QueueWaitMS, PartitionBy: all.PartitionBy, PartitionAs: all.PartitionAs,
		Retry: all.Retry, Durable: all.Durable, AtMostOnce: all.AtMostOnce,
	}
	b := NewBuilder("defaults")
	b.Output(b.Task("defaults", Step{Task: "defaults", Input: Input(), Options: o}))
	if _, err := b.Build(); err != nil {
		return Options{}, err
	}
	o.JobTimeoutMS = all.JobTimeoutMS
	if o.JobTimeoutMS < 0 || o.JobTimeoutMS > MaxDurationMS {
		return Options{}, fmt.Errorf("job_timeout_ms is not between 0 and %d", int64(MaxDurationMS))
	}
	return o, nil
}

// EncodeDefaults is the inverse of ParseDefaults. Equal options give equal bytes.
func EncodeDefaults(o Options) []byte {
	data, _ := portable.Marshal(o) // only invalid JSON in PartitionAs could fail
	return data
}

// WithTaskDefaults fills each step's unset options from the declared defaults of its task, and
// returns the encoded graph, or nil if nothing changed. unset lists those OptionalDefaults that
// must stay zero. Child jobs and compensations get their defaults when their own jobs are created.
func (g *Graph) WithTaskDefaults(declared func(task string) (Options, bool), unset []string) []byte {
	return g.WithQueueDefaults(func(task, _ string) (Options, bool) { return declared(task) }, unset)
}

// WithQueueDefaults is like WithTaskDefaults, for defaults that depend on the queue that a step
// names. That is "" if it names none.
func (g *Graph) WithQueueDefaults(declared func(task, queue string) (Options, bool), unset []string) []byte {
	var filled *Graph
	for i := range g.Steps {
		s := &g.Steps[i]
		d, ok := declared(s.Task, s.Options.Queue)
		if s.Merge != "" {
			if merge, _ := declared(s.Merge, s.Options.Queue); merge.AtMostOnce {
				d.AtMostOnce, ok = true, true
			}
		}
		if !ok || s.Waits() {
			continue
		}
		o := s.withDefaults(d, unset)
		if bytes.Equal(EncodeDefaults(o), EncodeDefaults(s.Options)) {
			continue
		}
		if filled == nil {
			filled = &Graph{Name: g.Name, Steps: slices.Clone(g.Steps), Output: g.Output, Again: g.Again}
		}
		filled.Steps[i].Options = o
	}
	if filled == nil {
		return nil
	}
	return Encode(filled)
}

func (s *Step) withDefaults(d Options, unset []string) Options {
	o := s.Options
	open := func(option string) bool { return !slices.Contains(unset, option) }
	fill(&o.Queue, d.Queue)
	fill(&o.Priority, d.Priority)
	o.AtMostOnce = o.AtMostOnce || d.AtMostOnce
	o.Durable = (o.Durable || (d.Durable && s.mayBeFunction())) && !o.AtMostOnce
	// A default must not contradict the other timeout, if the step sets that one.
	if open("timeout_ms") && (o.HardTimeoutMS == 0 || d.TimeoutMS <= o.HardTimeoutMS) {
		fill(&o.TimeoutMS, d.TimeoutMS)
	}
	if open("hard_timeout_ms") && o.TimeoutMS <= d.HardTimeoutMS {
		fill(&o.HardTimeoutMS, d.HardTimeoutMS)
	}
	if open("heartbeat_ms") {
		fill(&o.HeartbeatMS, d.HeartbeatMS)
	}
	if open("queue_wait_ms") && s.Kind == StepTask {
		fill(&o.QueueWaitMS, d.QueueWaitMS)
	}
	if open("partition_by") && s.Kind == StepTask && o.PartitionBy == "" {
		o.PartitionBy, o.PartitionAs = d.PartitionBy, d.PartitionAs
	}
	// Steps with types come from the Go SDK, where a step's retry policy replaces the default
	// policy entirely instead of field by field.
	if s.Types != "" && !o.Retry.IsZero() {
		return o
	}
	r := &o.Retry
	fill(&r.MaxAttempts, d.Retry.MaxAttempts)
	fill(&r.CrashLimit, d.Retry.CrashLimit)
	fill(&r.FirstMS, d.Retry.FirstMS)
	fill(&r.FactorMilli, d.Retry.FactorMilli)
	fill(&r.CapMS, d.Retry.CapMS)
	fill(&r.JitterPercent, d.Retry.JitterPercent)
	if open("retry.deadline_ms") {
		fill(&r.DeadlineMS, d.Retry.DeadlineMS)
	}
	if len(r.PermanentOn) == 0 {
		r.PermanentOn = d.Retry.PermanentOn
	}
	if len(r.DiscardOn) == 0 {
		r.DiscardOn = d.Retry.DiscardOn
	}
	return o
}

// IsZero reports whether the policy sets nothing.
func (r Retry) IsZero() bool {
	return r.MaxAttempts == 0 && r.CrashLimit == 0 && r.FirstMS == 0 && r.FactorMilli == 0 && r.CapMS == 0 &&
		r.JitterPercent == 0 && r.DeadlineMS == 0 && r.PermanentOn == nil && r.DiscardOn == nil
}

// PinQueues sets the queue of every task in an encoded graph that names none, including
// compensation tasks and child workflows. It uses the task's declared queue, or else the default
// queue. Later declarations then cannot move the tasks.
func PinQueues(encoded []byte, declared func(task string) (Options, bool)) ([]byte, error) {
	g, err := Decode(encoded)
	if err != nil {
		return nil, err
	}
	pin := func(queue *string, task string) {
		d, _ := declared(task)
		*queue = cmp.Or(*queue, d.Queue, DefaultQueue)
	}
	for i := range g.Steps {
		s := &g.Steps[i]
		if !s.Waits() {
			pin(&s.Options.Queue, s.Task)
		}
		if s.Undo != nil {
			pin(&s.Undo.Options.Queue, s.Undo.Task)
		}
		if s.Graph != nil {
			if s.Graph, err = PinQueues(s.Graph, declared); err != nil {
				return nil, err
			}
		}
	}
	return Encode(g), nil
}
