package view

import (
	"github.com/fanfold/fanfold/fsm/internal/dispatch"
	"github.com/fanfold/fanfold/fsm/internal/record"
)

// Overdue is what resuming a restored cluster will do, as far as it can harm.
type Overdue struct {
	Timeouts  uint64    // of jobs, of waits in queues and for signals, and of the leases of last attempts
	First     []Timeout // some of those
	Schedules uint64    // that have missed a run
}

// Timeout is an overdue timeout of a job.
type Timeout struct {
	Job  record.JobID
	Kind string // for people
}

// maxListedTimeouts limits Overdue.First.
const maxListedTimeouts = 100

var timeoutKinds = map[record.TimerKind]string{
	record.TimerJobTimeout:    "job timeout",
	record.TimerStartDeadline: "start deadline",
	record.TimerQueueTimeout:  "queue timeout",
	record.TimerSignalTimeout: "signal timeout or sleep",
}

// Overdue examines the timers that are due at a wall time.
func (v View) Overdue(wallMS int64) (o Overdue, err error) {
	defer record.Catch(&err)
	scan := func(tag byte, nowMS int64) {
		for key := range v.Disk.ScanTag(tag) {
			due, kind, ref := record.ParseTimer(key)
			if due > nowMS {
				return
			}
			if kind == record.TimerScheduledRun {
				o.Schedules++
			}
			if name, isTimeout := timeoutKinds[kind]; isTimeout {
				o.add(ref.Job, name)
			}
		}
	}
	v.addLastAttempts(&o)
	scan(record.TagTimer, max(v.State.NowMS, v.State.Elapsed(wallMS)))
	scan(record.TagWall, wallMS)
	return o, nil
}

// addLastAttempts adds the running attempts that no other would follow. Their workers report to the
// original cluster, so they time out or lose their leases, whether or not that is due yet.
func (v View) addLastAttempts(o *Overdue) {
	for key, value := range v.Disk.ScanTag(record.TagLease) {
		l := dispatch.DecodeLease(value)
		if l.Revoked {
			continue
		}
		session, fence := record.ParseLease(key)
		switch g := v.grant(session, fence, l, "", true); {
		case g.AtMostOnce:
			o.add(l.Ref.Job, "running at-most-once task")
		case l.LimitMS > 0 && g.Attempt >= g.MaxAttempts:
			o.add(l.Ref.Job, "timeout of a last attempt")
		}
	}
}

func (o *Overdue) add(id record.JobID, kind string) {
	o.Timeouts++
	if len(o.First) < maxListedTimeouts {
		o.First = append(o.First, Timeout{Job: id, Kind: kind})
	}
}
