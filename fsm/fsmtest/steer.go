package fsmtest

import (
	"slices"

	"pgregory.net/rapid"

	"github.com/fanfold/fanfold/fsm/fsmpb"
	"github.com/fanfold/fanfold/fsm/kernel"
	"github.com/fanfold/fanfold/fsm/record"
)

// Pause returns the command that pauses a job before the named step, or at once if before is empty.
func Pause(job record.JobID, before string) *fsmpb.Command {
	return &fsmpb.Command{Kind: &fsmpb.Command_PauseJob{PauseJob: &fsmpb.PauseJob{Job: job[:], Before: before, Reason: "test"}}}
}

// Resume returns the command that resumes a paused job.
func Resume(job record.JobID) *fsmpb.Command {
	return &fsmpb.Command{Kind: &fsmpb.Command_PauseJob{PauseJob: &fsmpb.PauseJob{Job: job[:], Resume: true}}}
}

// SetMap returns the command that changes a map's parallelism and failure tolerance. A parallel of
// 0 and a negative tolerate leave that setting unchanged.
func SetMap(job record.JobID, step string, parallel uint32, tolerate int) *fsmpb.Command {
	c := &fsmpb.SetMap{Job: job[:], Step: step}
	if parallel > 0 {
		c.MaxParallel = &parallel
	}
	if tolerate >= 0 {
		c.Tolerate = new(uint64(tolerate))
	}
	return &fsmpb.Command{Kind: &fsmpb.Command_SetMap{SetMap: c}}
}

// SetMap changes the parallelism and failure tolerance of a job's map.
func (s *Script) SetMap(t *rapid.T) {
	if len(s.jobs) == 0 || s.H.M.Version() < kernel.Version3 {
		t.Skip()
	}
	job := rapid.SampledFrom(s.jobs).Draw(t, "job")
	s.Apply(SetMap(job, "m", rapid.Uint32Range(0, 3).Draw(t, "parallel"), rapid.IntRange(-1, 3).Draw(t, "tolerate")))
}

// Bind returns the command that pins a job to a worker version, or unpins it if version is empty.
func Bind(job record.JobID, version string) *fsmpb.Command {
	return &fsmpb.Command{Kind: &fsmpb.Command_BindJob{BindJob: &fsmpb.BindJob{Job: job[:], Version: version}}}
}

// Tell returns the command by which a leased task sets attributes of its job, and publishes value
// under the name show.
func Tell(g kernel.Grant, attributes map[string]string, show, value string) *fsmpb.Command {
	return &fsmpb.Command{Kind: &fsmpb.Command_TellJob{TellJob: &fsmpb.TellJob{
		Session: g.Session, Fence: &fsmpb.Fence{Index: g.Fence.Index, Pos: g.Fence.Pos}, Task: g.Task.Proto(), Attributes: attributes, Show: show, Value: []byte(value),
	}}}
}

// ChangeInput returns the command that replaces the input of a step, or of the job if step is
// empty.
func ChangeInput(job record.JobID, step, input string) *fsmpb.Command {
	return &fsmpb.Command{Kind: &fsmpb.Command_ChangeInput{ChangeInput: &fsmpb.ChangeInput{Job: job[:], Step: step, Input: Inline(input)}}}
}

// Tell sets an attribute and publishes a value, under a lease that may have ended.
func (s *Script) Tell(t *rapid.T) {
	held := append(slices.Clone(s.Held), s.endedLeases...)
	if len(held) == 0 || s.H.M.Version() < kernel.Version3 {
		t.Skip()
	}
	g := rapid.SampledFrom(held).Draw(t, "lease")
	value := rapid.SampledFrom([]string{"", "1", "2"}).Draw(t, "value")
	s.Apply(Tell(g, map[string]string{"a": value}, rapid.SampledFrom([]string{"", "x", "y"}).Draw(t, "view"), "[1]"))
}

// Change replaces the input of a job or of one of its steps.
func (s *Script) Change(t *rapid.T) {
	if len(s.jobs) == 0 || s.H.M.Version() < kernel.Version3 {
		t.Skip()
	}
	step := rapid.SampledFrom([]string{"", "", "a", "b", "last"}).Draw(t, "step")
	s.Apply(ChangeInput(rapid.SampledFrom(s.jobs).Draw(t, "job"), step, rapid.SampledFrom([]string{"[1,2]", "[]", "[3,4,5,6,7]"}).Draw(t, "input")))
}

// Bind pins a job to a worker version, or unpins it.
func (s *Script) Bind(t *rapid.T) {
	if len(s.jobs) == 0 || s.H.M.Version() < kernel.Version3 {
		t.Skip()
	}
	s.Apply(Bind(rapid.SampledFrom(s.jobs).Draw(t, "job"), rapid.SampledFrom([]string{"", "", "v1", "v2"}).Draw(t, "version")))
}

// Pause pauses or resumes a job.
func (s *Script) Pause(t *rapid.T) {
	if len(s.jobs) == 0 || s.H.M.Version() < kernel.Version3 {
		t.Skip()
	}
	job := rapid.SampledFrom(s.jobs).Draw(t, "job")
	switch rapid.IntRange(0, 3).Draw(t, "how") {
	case 0:
		s.Apply(Pause(job, ""))
	case 1:
		s.Apply(Pause(job, rapid.SampledFrom([]string{"a", "m", "f", "job", "c", "last"}).Draw(t, "step")))
	default:
		s.Apply(Resume(job))
	}
}
