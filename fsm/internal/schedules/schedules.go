// Package schedules creates jobs on a cron schedule or at a fixed interval.
// Identifiers call a scheduled run a tick, and a run is identified by its scheduled time.
//
// A schedule has two records. The definition (schedule) is written by SetSchedule and only read
// by runs. The progress (progress) is updated by every run. FireTick handles each run once: it
// starts a job, or skips or delays the run according to the policies for missed and overlapping
// runs.
//
// Invariants:
//
//   - A run has at most one job, because the job's ID is derived from the schedule's name and the
//     run's time (TickJob).
//   - The definition contains the rules of its time zone, so replicas with different tz databases,
//     and later replays of the log, compute the same runs.
//   - Cron schedules use wall time. Interval schedules use elapsed time, so an hourly interval
//     stays hourly when the wall clock is changed.
package schedules

import "github.com/fanfold/fanfold/fsm/internal/kernel"

// View adds the queries of this package to a kernel view.
type View struct{ *kernel.View }

// Of returns v as this package's View.
func Of(v *kernel.View) View { return View{v} }

// Checker adds the invariants of schedules to the kernel's consistency check.
type Checker struct{ *kernel.Checker }

// For returns c as this package's Checker.
func For(c *kernel.Checker) Checker { return Checker{c} }
