package rarekeyindex

import "github.com/fanfold/fanfold/fsm/internal/record"

// Classes is a set of kinds of rare keys. A common key has none.
type Classes uint8

const (
	// TaskTimers are the timers of backoffs and of delayed starts.
	TaskTimers Classes = 1

	allClasses = ^Classes(0)
)

// Tags are the key ranges that have an index, in the order in which a starting node reads them.
// Timers are quick to read, and the list of problems needs them.
var Tags = [...]byte{record.TagTimer, record.TagWall, record.TagJob}

// JobsIn returns the class of the jobs in a state. Successful jobs are common.
func JobsIn(state record.JobState) Classes {
	if state == record.JobSuccess {
		return 0
	}
	return 1 << state
}

// timerKindAt is the position of a timer's kind in its key, after the tag and the due time.
const timerKindAt = 9

// classify gives a damaged job every class, so that its readers find and report it.
func classify[K string | []byte](key K, value []byte) Classes {
	if key[0] == record.TagJob {
		head, ok := PeekJob(value)
		if !ok {
			return allClasses
		}
		return JobsIn(head.State)
	}
	if len(key) > timerKindAt {
		if kind := record.TimerKind(key[timerKindAt]); kind == record.TimerBackoff || kind == record.TimerStartJob {
			return TaskTimers
		}
	}
	return 0
}

// JobHead is the start of a job's record. Namespace refers to the record's bytes.
type JobHead struct {
	Namespace []byte
	Graph     record.GraphHash
	State     record.JobState
}

// PeekJob decodes the start of a job's record without allocating. ok is false if that is damaged.
func PeekJob(value []byte) (head JobHead, ok bool) {
	d := record.Decoder{Rest: value}
	version := d.Byte()
	head.Namespace = d.Bytes()
	copy(head.Graph[:], d.Raw(len(head.Graph)))
	head.State = record.JobState(d.Byte())
	knownState := head.State >= record.JobRunning && head.State <= record.JobCanceled
	return head, version == record.RecordVersion && !d.Bad && knownState
}
