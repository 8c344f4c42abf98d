package schedules

import (
	"fmt"

	"github.com/fanfold/fanfold/fsm/cron"
	"github.com/fanfold/fanfold/fsm/kernel"
	"github.com/fanfold/fanfold/fsm/record"
)

// The log of a cluster may have schedules whose day of week is a step from 7 on, such as 7/2, which this machine has
// always taken for no day. Nothing proposes them any more (cron.Whole), and what became of them must stay: replicas
// of other versions, and a replay, have the same ticks, which may be none. So they are kept as they are, and said.

// misread says what is wrong with a cron expression as it is stored; "" when nothing is.
func misread(namespace, name, text string) string {
	if cron.Whole(text, namespace+"/"+name) == text {
		return ""
	}
	return fmt.Sprintf("cron %q was stored without its Sunday, by an older version: set the schedule again", text)
}

// warnMisread writes it to the log of this node.
func warnMisread(m *kernel.Machine, namespace, name, text string) {
	if problem := misread(namespace, name, text); problem != "" {
		m.Logger().Warn("a schedule does not tick as it was meant", "namespace", namespace, "schedule", name, "problem", problem)
	}
}

// WarnOfSchedules looks at up to n stored schedules, from the one that next stands for on (nil: the first), and writes
// to the log which of them do not tick as they were meant. It returns where to go on, nil after the last.
func WarnOfSchedules(m *kernel.Machine, from []byte, n int) (next []byte, err error) {
	defer record.Catch(&err)
	if err := m.Enter(); err != nil {
		return nil, err
	}
	defer m.Leave()
	if from == nil {
		from = []byte{record.TagSchedule}
	}
	m.Stored().Scan(from, []byte{record.TagSchedule + 1}, func(k, b []byte) bool {
		if n == 0 {
			next = append(next, k...)
			return false
		}
		n--
		ns, name := parseSchedule(k)
		warnMisread(m, ns, name, storedCron(b))
		return true
	})
	return next, nil
}

// storedCron reads no more of a schedule's record than is needed: the graph and the input may be large.
func storedCron(b []byte) string {
	d := record.NewDecoder("schedule", b)
	d.Raw(len(ScheduleID{}))
	d.Int() // created
	d.Int() // updated
	return d.Str()
}

// note is what people are told beside the state of a schedule.
func (s *schedule) note(a *agenda) string {
	switch problem := misread(s.namespace, s.name, s.cron); {
	case problem == "":
		return a.note
	case a.note == "":
		return problem
	default:
		return a.note + "; " + problem
	}
}
