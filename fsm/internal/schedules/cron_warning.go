package schedules

import (
	"log/slog"

	"github.com/fanfold/fanfold/dag/portable"
	"github.com/fanfold/fanfold/fsm/internal/cron"
	"github.com/fanfold/fanfold/fsm/internal/kernel"
	"github.com/fanfold/fanfold/fsm/internal/record"
)

// Older releases could store a cron expression whose day of week is a step from 7, such as 7/2,
// which cron.Parse treats as matching no day. New commands avoid that with cron.Whole. Stored
// expressions cannot be repaired, because replicas of other versions and replays must compute the
// same runs, even if there are none. So they are kept, and users are warned.

// cronProblem describes the lost Sunday in a stored cron expression, or returns "" if it is
// correct.
func cronProblem(namespace, name, text string) string {
	if cron.Whole(text, namespace+"/"+name) == text {
		return ""
	}
	return portable.Sprintf("cron %q was stored without its Sunday, by an older version: set the schedule again", text)
}

// warnCronProblem logs the result of cronProblem, if there is one.
func warnCronProblem(log *slog.Logger, namespace, name, text string) {
	if problem := cronProblem(namespace, name, text); problem != "" {
		log.Warn("a schedule does not tick as it was meant", "namespace", namespace, "schedule", name, "problem", problem)
	}
}

// WarnOfSchedules scans up to n schedules, starting at the given key (nil for the first), and logs
// a warning for each cron expression that has lost its Sunday. It returns the key at which to
// continue, or nil at the end.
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
		warnCronProblem(m.Logger(), ns, name, storedCron(b))
		return true
	})
	return next, nil
}

// storedCron decodes only the cron expression of a schedule's record, whose graph and input may be
// large.
func storedCron(b []byte) string {
	d := record.NewDecoder("schedule", b)
	d.Raw(len(ScheduleID{}))
	d.Int() // created
	d.Int() // updated
	return d.Str()
}

// note returns the text that is shown with a schedule: its pause note and any problem with its cron
// expression.
func (s *schedule) note(a *progress) string {
	switch problem := cronProblem(s.namespace, s.name, s.cron); {
	case problem == "":
		return a.note
	case a.note == "":
		return problem
	default:
		return a.note + "; " + problem
	}
}
