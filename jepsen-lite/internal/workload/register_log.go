package workload

import (
	"cmp"
	"slices"
	"strconv"
	"time"

	"github.com/fanfold/fanfold/fsm"
	"github.com/fanfold/fanfold/fsm/fsmpb"
	"github.com/fanfold/fanfold/jepsen-lite/internal/committedlog"
	"github.com/fanfold/fanfold/jepsen-lite/internal/history"
)

// version is a value of a register, and the operation that wrote it.
type version struct {
	index uint64
	kind  string
	token string
	value string
}

// versions returns the successive values of each register according to the log.
func versions(entries []committedlog.Entry) map[string][]version {
	all := map[string][]version{}
	for _, e := range entries {
		if e.Result == nil {
			continue
		}
		for i, c := range e.Commands {
			a := e.Result.Answers[i]
			if a.Refusal != nil {
				continue
			}
			key, v := change(c, a)
			held := all[key]
			switch {
			case v.kind == "", v.kind == opCancel && (len(held) == 0 || held[len(held)-1].value != running):
				continue // no effect on a register
			}
			v.index = e.Index
			all[key] = append(held, v)
		}
	}
	return all
}

// change returns the version that an accepted command writes. Its kind is "" if there is none.
func change(c *fsmpb.Command, a fsm.Answer) (key string, v version) {
	switch k := c.Kind.(type) {
	case *fsmpb.Command_SubmitJob:
		if !a.Existing {
			return a.Job.String(), version{kind: opCreate, value: running}
		}
	case *fsmpb.Command_CancelJob:
		return a.Job.String(), version{kind: opCancel, token: k.CancelJob.Reason, value: canceled + ":" + k.CancelJob.Reason}
	case *fsmpb.Command_RetryJob:
		return a.Job.String(), version{kind: opRetry, value: running}
	case *fsmpb.Command_SetQueue:
		if k.SetQueue.AgeingMs != nil {
			ms := strconv.FormatInt(k.SetQueue.GetAgeingMs(), 10)
			return queuePrefix + k.SetQueue.Queue, version{kind: opWrite, token: ms, value: ms}
		}
	}
	return "", version{}
}

// valueAt returns a register's value at a log index.
func valueAt(all []version, index uint64) string {
	n, _ := slices.BinarySearchFunc(all, index+1, func(v version, index uint64) int { return cmp.Compare(v.index, index) })
	if n == 0 {
		return absent
	}
	return all[n-1].value
}

// commitTimes gives an upper bound on the commit time of each log index: the arrival of the first
// reply with that index or a later one.
type commitTimes struct {
	index []uint64        // ascending
	end   []time.Duration // upper bound for the index at the same position
}

func commitTimesOf(ops []history.Op) (s commitTimes) {
	var named []history.Op
	for _, op := range ops {
		if op.Index > 0 {
			named = append(named, op)
		}
	}
	slices.SortFunc(named, func(a, b history.Op) int { return cmp.Compare(a.Index, b.Index) })
	s.index, s.end = make([]uint64, len(named)), make([]time.Duration, len(named))
	for i := len(named) - 1; i >= 0; i-- {
		s.index[i], s.end[i] = named[i].Index, named[i].End
		if i+1 < len(named) {
			s.end[i] = min(s.end[i], s.end[i+1])
		}
	}
	return s
}

// by returns the upper bound for an index, or the given time if no reply covers it.
func (s commitTimes) by(index uint64, last time.Duration) time.Duration {
	i, _ := slices.BinarySearch(s.index, index)
	if i == len(s.index) {
		return last
	}
	return s.end[i]
}

// resolved uses the log to resolve the operations on one register whose outcome is unknown. One
// that is in the log becomes a success with an unknown reply, which ends when a client first
// observed its index. The others are dropped.
//
// Creations and retries carry no token, so an unacknowledged one in the log could be any of the
// unknown ones. It gets the earliest start among them. A wider interval weakens the check but
// cannot cause a false alarm.
//
// untrue holds the versions that no operation can explain, because it was rejected or never sent.
func resolved(ops []history.Op, log []version, s commitTimes, last time.Duration) (all []history.Op, untrue []version) {
	left := map[string][]version{}
	for _, v := range log {
		left[v.kind+v.token] = append(left[v.kind+v.token], v)
	}
	unknown := map[string][]history.Op{}
	for _, op := range ops {
		id := op.Kind + op.Value
		if op.Kind == opCreate || op.Kind == opRetry {
			id = op.Kind
		}
		switch {
		case op.Outcome == history.Unknown:
			unknown[id] = append(unknown[id], op)
			continue
		case op.Outcome == history.OK && op.Kind != opRead && op.Kind != opStale:
			left[id] = slices.DeleteFunc(left[id], func(v version) bool { return v.index == op.Index })
		}
		if op.Kind != opStale && (op.Outcome == history.OK || op.Answer == notFound || op.Answer == notEnded) {
			all = append(all, op)
		}
	}
	for id, vs := range left {
		for i, v := range vs {
			if i >= len(unknown[id]) {
				untrue = append(untrue, v)
				continue
			}
			op := unknown[id][0]
			for _, other := range unknown[id] {
				op.Begin = min(op.Begin, other.Begin)
			}
			op.Client = unknown[id][i].Client
			op.Outcome = history.OK
			op.Index = v.index
			op.Answer = ""
			op.End = max(op.Begin, s.by(v.index, last))
			all = append(all, op)
		}
	}
	return all, untrue
}
