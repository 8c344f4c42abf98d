package rarekeyindex

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"sync/atomic"
	"testing"

	"github.com/fanfold/fanfold/fsm/internal/record"
)

// model is a store of jobs, as an array of their states. 0 stands for no job.
type model struct {
	*Index
	keys   []string
	states []record.JobState
	// afterSnapshot runs while Refresh reads a segment.
	afterSnapshot func() error
}

func newModel(jobs int) *model {
	m := &model{Index: New(record.TagJob, new(atomic.Uint64)), states: make([]record.JobState, jobs)}
	for i := range jobs {
		m.keys = append(m.keys, fmt.Sprintf("%c%06d", record.TagJob, i))
	}
	m.afterSnapshot = func() error { return nil }
	return m
}

func encode(state record.JobState) []byte {
	b := make([]byte, 3+len(record.GraphHash{}))
	b[0] = record.RecordVersion
	b[len(b)-1] = byte(state)
	return b
}

func (m *model) set(from, n int, state record.JobState) {
	value := encode(state)
	m.Note(min(n, len(m.keys)-from), func(i int) (string, []byte, bool) {
		m.states[from+i] = state
		return m.keys[from+i], value, state == 0
	})
}

func (m *model) positions(s Span) (from, to int) {
	from, _ = slices.BinarySearch(m.keys, s.Low)
	if s.High == "" {
		return from, from + 1
	}
	to, _ = slices.BinarySearch(m.keys, s.High)
	return from, to
}

func (m *model) scan(low, high []byte, f func(key, value []byte) bool) error {
	snapshot := slices.Clone(m.states)
	err := m.afterSnapshot()
	from, to := m.positions(Span{string(low), string(high)})
	for i := from; i < to && err == nil; i++ {
		if snapshot[i] != 0 && !f([]byte(m.keys[i]), encode(snapshot[i])) {
			break
		}
	}
	return err
}

// visited returns the positions that a reader of a range visits, in ascending order.
func (m *model) visited(s Span, state record.JobState, version uint64, reverse bool) (all []int) {
	spans := slices.Collect(m.Spans(s.Low, s.High, JobsIn(state), version, reverse))
	if reverse {
		slices.Reverse(spans)
	}
	for _, span := range spans {
		for from, to := m.positions(span); from < to; from++ {
			all = append(all, from)
		}
	}
	return all
}

func TestIndex_EverySnapshotFindsItsRareKeys(t *testing.T) {
	const jobs = 3 * segmentKeys
	m, r := newModel(jobs), rand.New(rand.NewPCG(1, 2))
	states := []record.JobState{record.JobRunning, record.JobFailure, record.JobSuccess, 0}
	type snapshot struct {
		version uint64
		states  []record.JobState
	}
	var snapshots []snapshot
	change := func() {
		switch r.IntN(20) {
		case 0:
			m.set(r.IntN(jobs), 2*maxSegmentMarks, states[r.IntN(2)])
		case 1, 2, 3:
			m.set(r.IntN(3)*segmentKeys, r.IntN(jobs), states[2+r.IntN(2)])
		default:
			m.set(r.IntN(12)*1000, 1+r.IntN(3), states[r.IntN(4)])
		}
		snapshots = append(snapshots[max(0, len(snapshots)-20):], snapshot{m.clock.Load(), slices.Clone(m.states)})
	}
	errDisk := errors.New("disk")
	m.afterSnapshot = func() error {
		change()
		if r.IntN(10) == 0 {
			return errDisk
		}
		return nil
	}
	for round := range 1000 {
		change()
		if r.IntN(4) == 0 {
			if err := m.Refresh(m.scan); err != nil && err != errDisk {
				t.Fatal(err)
			}
		}
		s, state := snapshots[r.IntN(len(snapshots))], states[r.IntN(2)]
		from, to := r.IntN(jobs/4), jobs-1-r.IntN(jobs/4)
		var want []int
		for i := from; i < to; i++ {
			if s.states[i] == state {
				want = append(want, i)
			}
		}
		got := m.visited(Span{m.keys[from], m.keys[to]}, state, s.version, round%2 == 0)
		got = slices.DeleteFunc(got, func(i int) bool { return s.states[i] != state })
		if !slices.Equal(got, want) {
			t.Fatalf("round %d: found %d jobs in %v, want %d", round, len(got), state, len(want))
		}
	}
}

func TestIndex_SkipsDenseSegmentsOfOtherStates(t *testing.T) {
	m := newModel(3 * segmentKeys)
	m.set(0, len(m.keys), record.JobCanceled)
	m.set(0, 3, record.JobFailure)
	err := m.Refresh(m.scan)
	visited := len(m.visited(Span{m.keys[0], m.end}, record.JobFailure, m.clock.Load(), true))
	if err != nil || visited != segmentKeys {
		t.Errorf("%d visits, %v", visited, err)
	}
}

func TestIndex_StaysSmallWhileJobsRunAndExpire(t *testing.T) {
	const retained, jobs = 10_000, 60_000
	for _, backlog := range []int{100, 2000} {
		m := newModel(jobs)
		for at := 0; at < jobs; at += backlog {
			m.set(at, backlog, record.JobRunning)
			m.set(at+1, backlog-1, record.JobSuccess)
			m.set(at, 1, record.JobFailure)
			if at >= retained {
				m.set(at-retained, backlog, 0)
			}
			if at%2000 == 0 || at+backlog == jobs {
				if err := errors.Join(m.Refresh(m.scan), m.Refresh(m.scan)); err != nil {
					t.Fatal(err)
				}
			}
		}
		failed := retained / backlog
		visited := len(m.visited(Span{m.keys[0], m.end}, record.JobFailure, m.clock.Load(), true))
		if visited != failed || m.marks != failed || len(m.segments) > 6 {
			t.Errorf("%d failed jobs: %d visits, %d marks, %d segments", failed, visited, m.marks, len(m.segments))
		}
	}
}
