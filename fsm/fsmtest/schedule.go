package fsmtest

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/cockroachdb/datadriven"
	"pgregory.net/rapid"

	"github.com/fanfold/fanfold/cluster/tzdata"
	"github.com/fanfold/fanfold/dag"
	"github.com/fanfold/fanfold/fsm/fsmpb"
	"github.com/fanfold/fanfold/fsm/internal/record"
	"github.com/fanfold/fanfold/fsm/internal/schedules"
	"github.com/fanfold/fanfold/fsm/internal/txn"
	"github.com/fanfold/fanfold/fsm/internal/view"
)

// Every returns the command that sets a schedule with an interval of ms milliseconds. If change is
// not nil, it edits the command first.
func Every(t testing.TB, name string, ms int64, change func(*fsmpb.SetSchedule)) *fsmpb.Command {
	c := &fsmpb.SetSchedule{Namespace: "default", Name: name, EveryMs: ms, Graph: dag.Encode(Chain(t, 1)), Input: Inline(`1`)}
	if change != nil {
		change(c)
	}
	return &fsmpb.Command{Kind: &fsmpb.Command_SetSchedule{SetSchedule: c}}
}

// PauseOf returns the command that pauses or resumes a schedule.
func PauseOf(name string, resume bool) *fsmpb.Command {
	return &fsmpb.Command{Kind: &fsmpb.Command_PauseSchedule{
		PauseSchedule: &fsmpb.PauseSchedule{Namespace: "default", Name: name, Resume: resume, Note: "test"},
	}}
}

// Unschedule returns the command that deletes a schedule.
func Unschedule(name string) *fsmpb.Command {
	return &fsmpb.Command{Kind: &fsmpb.Command_DeleteSchedule{DeleteSchedule: &fsmpb.DeleteSchedule{Namespace: "default", Name: name}}}
}

// Trigger returns the command that runs a schedule now, as the named job.
func Trigger(name, job string) *fsmpb.Command {
	id := JobID(job)
	return &fsmpb.Command{Kind: &fsmpb.Command_TriggerSchedule{
		TriggerSchedule: &fsmpb.TriggerSchedule{Namespace: "default", Name: name, Job: id[:]},
	}}
}

// Backfill returns the command that creates a schedule's runs between two times.
func Backfill(name string, from, to int64) *fsmpb.Command {
	return &fsmpb.Command{Kind: &fsmpb.Command_BackfillSchedule{
		BackfillSchedule: &fsmpb.BackfillSchedule{Namespace: "default", Name: name, FromMs: from, ToMs: to},
	}}
}

// Schedule reads a schedule, which must exist.
func (h *Harness) Schedule(name string) *schedules.ScheduleView {
	h.T.Helper()
	v := h.M.View()
	defer v.Close()
	s, err := v.Schedule("default", name)
	if err != nil {
		h.T.Fatal(err)
	}
	return s
}

// schedule parses a directive about schedules.
func (r *Runner) schedule(t *testing.T, d *datadriven.TestData, who string) *fsmpb.Command {
	at := func(name string) int64 {
		if n := number(d, name); n != 0 {
			return r.H.Now + n
		}
		return 0
	}
	switch d.Cmd {
	case "unschedule":
		return Unschedule(who)
	case "pause", "resume":
		return PauseOf(who, d.Cmd == "resume")
	case "trigger":
		id := JobID(arg(d, "job"))
		r.Names[id.String()] = arg(d, "job")
		return Trigger(who, arg(d, "job"))
	case "backfill":
		return Backfill(who, at("from"), r.H.Now+number(d, "to"))
	}
	return Every(t, who, number(d, "every"), func(c *fsmpb.SetSchedule) {
		c.Graph = dag.Encode(r.Graphs[arg(d, "graph")])
		c.Cron = strings.ReplaceAll(arg(d, "cron"), "_", " ")
		c.Zone = arg(d, "zone")
		c.Missed = fsmpb.Missed(fsmpb.Missed_value["MISSED_"+arg(d, "missed")])
		c.Overlap = fsmpb.Overlap(fsmpb.Overlap_value["OVERLAP_"+arg(d, "overlap")])
		c.MissedMax = uint32(number(d, "max"))
		c.StartMs, c.EndMs = at("start"), at("end")
		c.JitterMs = number(d, "jitter")
		c.LateMs = number(d, "late")
		c.Paused = arg(d, "paused") != ""
		if in := strings.TrimSpace(d.Input); in != "" {
			c.Input = Inline(in)
		}
	})
}

// nameTicks names each new job of a schedule "SCHEDULE@TIME" in the script's output.
func (r *Runner) nameTicks(res *txn.Result) {
	v := r.H.M.View()
	defer v.Close()
	for _, id := range res.Touched {
		if j, err := v.Job(id); err == nil && j.Schedule != "" && r.Names[id.String()] == "" {
			r.Names[id.String()] = fmt.Sprintf("%s@%d", j.Schedule, j.TickMS)
		}
	}
}

// ticks prints the state and the recent runs of a schedule. Times are relative to the start of the
// script.
func (r *Runner) ticks(name string) string {
	s := r.H.Schedule(name)
	var b strings.Builder
	const begin = 1_000_000
	rel := func(ms int64) string {
		if ms == 0 {
			return "-"
		}
		return fmt.Sprint(ms - begin)
	}
	fmt.Fprintf(&b, "next %s due %s last %s waiting %s running %d\n", rel(s.NextTickMS),
		rel(s.NextDueMS), rel(s.LastTickMS), rel(s.WaitingTickMS), s.Running)
	for _, k := range s.Recent {
		fmt.Fprintf(&b, "tick %s at %s %s %s\n", rel(k.TickMS), rel(k.AtMS), k.Outcome, k.Reason)
	}
	return b.String()
}

var randomZones = []string{"Europe/Berlin", "Europe/London", "Asia/Kolkata", "America/New_York"}

// Schedule sets, pauses, triggers, backfills or deletes a schedule, or updates the rules of a time
// zone.
func (s *Script) Schedule(t *rapid.T) {
	name := rapid.SampledFrom([]string{"s1", "s2", "s3"}).Draw(t, "name")
	switch rapid.IntRange(-1, 6).Draw(t, "verb") {
	case -1:
		s.N++
		s.Apply(SetZone("Land/City", fmt.Sprintf("2026%04d", s.N), RulesOf(s.H.T, rapid.SampledFrom(randomZones).Draw(t, "rules"))))
	case 0:
		s.Apply(PauseOf(name, rapid.Bool().Draw(t, "resume")))
	case 1:
		s.N++
		s.Apply(Trigger(name, fmt.Sprint("job", s.N)))
	case 2:
		s.Apply(Backfill(name, max(1, s.H.Now-5000), s.H.Now))
	case 3:
		s.Apply(Unschedule(name))
	default:
		s.schedules = append(s.schedules, name)
		s.Apply(Every(s.H.T, name, rapid.SampledFrom([]int64{1000, 3000, 20_000}).Draw(t, "every"), func(c *fsmpb.SetSchedule) {
			c.Overlap = fsmpb.Overlap(rapid.IntRange(0, 3).Draw(t, "overlap"))
			c.Missed = fsmpb.Missed(rapid.IntRange(0, 2).Draw(t, "missed"))
			c.MissedMax = uint32(rapid.IntRange(1, 4).Draw(t, "max"))
			c.JitterMs = rapid.SampledFrom([]int64{0, 400, 5000}).Draw(t, "jitter")
			c.LateMs = rapid.SampledFrom([]int64{0, 0, 500}).Draw(t, "late")
			c.Paused = rapid.IntRange(0, 5).Draw(t, "paused") == 0
			if rapid.Bool().Draw(t, "cron") {
				c.EveryMs, c.Cron = 0, rapid.SampledFrom([]string{"*/7 * * * * *", "*/7 * 0-23 * * *"}).Draw(t, "expression")
				if rapid.Bool().Draw(t, "zoned") {
					c.Zone = "Land/City"
					c.ZoneRelease = "2026"
					c.ZoneData = RulesOf(s.H.T, rapid.SampledFrom(randomZones).Draw(t, "of the node"))
				}
			}
			if rapid.IntRange(0, 3).Draw(t, "ends") == 0 {
				c.EndMs = s.H.Now + 5000
			}
		}))
	}
}

// TicksMade returns the scheduled times of a schedule's jobs, in ascending order.
func (h *Harness) TicksMade(name string) (ticks []int64) {
	v := h.M.View()
	defer v.Close()
	jobs, _, err := v.Jobs(view.JobFilter{}, record.JobID{}, 100_000)
	if err != nil {
		h.T.Fatal(err)
	}
	for _, j := range jobs {
		if j.Schedule == name {
			ticks = append(ticks, j.TickMS)
		}
	}
	slices.Sort(ticks)
	return ticks
}

// RulesOf returns the rules of a time zone from this binary's database. To simulate a newer release
// of a zone, tests pass the rules of a different one.
func RulesOf(t testing.TB, zone string) []byte {
	t.Helper()
	data, err := tzdata.Load(zone)
	if err != nil {
		t.Fatal(err)
	}
	return data
}

// SetZone returns the command that stores a release of a time zone's rules.
func SetZone(name, release string, data []byte) *fsmpb.Command {
	return &fsmpb.Command{Kind: &fsmpb.Command_SetZones{SetZones: &fsmpb.SetZones{
		Zones: []*fsmpb.ZoneRules{{Name: name, Release: release, Data: data}},
	}}}
}
