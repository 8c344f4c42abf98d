package fsmtest

import (
	"fmt"
	"slices"

	"google.golang.org/protobuf/proto"
	"pgregory.net/rapid"

	"github.com/fanfold/fanfold/dag"
	"github.com/fanfold/fanfold/fsm/fsmpb"
	"github.com/fanfold/fanfold/fsm/internal/meta"
	"github.com/fanfold/fanfold/fsm/internal/record"
	"github.com/fanfold/fanfold/fsm/internal/refusal"
)

// drawTimeouts gives some submissions a start deadline or a timeout.
func (s *Script) drawTimeouts(t *rapid.T, c *fsmpb.SubmitJob) {
	o := new(fsmpb.JobOptions)
	switch rapid.IntRange(0, 9).Draw(t, "limit") {
	case 0:
		o.StartByMs = max(s.H.Wall(), c.NotBeforeMs) + 150
	case 1:
		o.StartWithinMs = 100
	case 2:
		o.TimeoutMs = 400
	default:
		return
	}
	c.Options, _ = proto.MarshalOptions{Deterministic: true}.Marshal(o)
}

// Redrive starts to retry or discard the jobs in the dead-letter queue, and sometimes stops at
// once.
func (s *Script) Redrive(t *rapid.T) {
	s.N++
	id := JobID(fmt.Sprint("redrive", s.N))
	c := &fsmpb.StartRedrive{Id: id[:], Namespace: "default", Jobs: 2, PeriodMs: 100, Filter: &fsmpb.DeadFilter{}}
	if rapid.Bool().Draw(t, "discard") {
		c.Discard, c.Reason = true, "test"
	}
	if rapid.Bool().Draw(t, "filter") {
		c.Filter.ErrorType = "Hopeless"
	}
	s.Apply(&fsmpb.Command{Kind: &fsmpb.Command_StartRedrive{StartRedrive: c}})
	if rapid.Bool().Draw(t, "stop") {
		s.Apply(&fsmpb.Command{Kind: &fsmpb.Command_StopRedrive{StopRedrive: &fsmpb.StopRedrive{Id: id[:], Namespace: "default"}}})
	}
}

// Discard discards a job from the dead-letter queue.
func (s *Script) Discard(t *rapid.T) {
	if len(s.jobs) == 0 {
		t.Skip()
	}
	id := rapid.SampledFrom(s.jobs).Draw(t, "job")
	s.Apply(&fsmpb.Command{Kind: &fsmpb.Command_DiscardJob{DiscardJob: &fsmpb.DiscardJob{Job: id[:], Reason: "test"}}})
}

// withSlow returns the graphs that Submit draws from: Shapes if that is set, and otherwise shapes
// plus Slow if the cluster version supports it.
func (s *Script) withSlow(shapes []*dag.Graph) []*dag.Graph {
	switch {
	case s.Shapes != nil:
		return s.Shapes
	case s.H.M.Version() >= meta.Version3:
		return append(shapes, Slow(s.H.T))
	}
	return shapes
}

// Submit submits a job with a random graph, input and options.
func (s *Script) Submit(t *rapid.T) {
	s.N++
	name := fmt.Sprint("job", s.N)
	if len(s.purged) > 0 && rapid.Bool().Draw(t, "again") {
		name, s.purged = s.purged[0], s.purged[1:]
	}
	s.names[JobID(name)] = name
	shapes := Graphs(s.H.T)
	if s.H.M.Version() >= meta.Version2 {
		shapes = append(shapes, MapFold(s.H.T, 2, dag.Options{
			MaxParallel: 2, Retry: dag.Retry{MaxAttempts: 2, FirstMS: 100, CrashLimit: 2}, RunAll: true,
		}))
	}
	if s.H.M.Version() >= meta.Version3 {
		shapes = append(shapes, Delayed(s.H.T), Choosing(s.H.T), Listening(s.H.T), Saga(s.H.T), Family(s.H.T),
			Racing(s.H.T), Restless(s.H.T), Crowd(s.H.T), Early(s.H.T))
	}
	g := rapid.SampledFrom(s.withSlow(shapes)).Draw(t, "graph")
	in := rapid.SampledFrom([]string{`[]`, `[1]`, `[1,2,3,4,5]`, `[[1],[2,3],[],[4]]`, `{"no":"list"}`}).Draw(t, "input")
	c := Submit(name, g, in)
	if rapid.IntRange(0, 5).Draw(t, "later") == 0 {
		c.GetSubmitJob().NotBeforeMs = s.H.Wall() + 700
	}
	s.drawTimeouts(t, c.GetSubmitJob())
	s.drawPartition(t, c)
	if r := s.Apply(c); r.Answers[0].Refusal != nil {
		t.Fatal(r.Answers[0].Refusal)
	}
	s.jobs = append(s.jobs, JobID(name))
}

// drawPartition gives some submissions a fairness key and a priority.
func (s *Script) drawPartition(t *rapid.T, c *fsmpb.Command) {
	if name := rapid.SampledFrom([]string{"", "", "x", "y"}).Draw(t, "partition"); name != "" {
		o := new(fsmpb.JobOptions)
		if err := proto.Unmarshal(c.GetSubmitJob().Options, o); err != nil {
			t.Fatal(err)
		}
		o.Partition, o.Priority = name, uint32(rapid.IntRange(0, 10).Draw(t, "priority"))
		c.GetSubmitJob().Options, _ = proto.Marshal(o)
	}
}

// Unique submits a job that may have a unique key of any mode, an idempotency key and a batch. It
// draws them from small sets, so that submissions collide.
func (s *Script) Unique(t *rapid.T) {
	s.N++
	name := fmt.Sprint("job", s.N)
	g := rapid.SampledFrom(Graphs(s.H.T)[:3]).Draw(t, "graph")
	c := Submit(name, g, rapid.SampledFrom([]string{`[1]`, `2`, `"three"`}).Draw(t, "input"))
	o := new(fsmpb.JobOptions)
	if rapid.IntRange(0, 4).Draw(t, "key") > 0 {
		o.Unique = &fsmpb.Unique{
			Key:        rapid.SampledFrom([]string{"a", "b"}).Draw(t, "unique"),
			Mode:       fsmpb.Unique_Mode(rapid.IntRange(0, 3).Draw(t, "mode")),
			Scope:      fsmpb.Unique_Scope(rapid.IntRange(0, 2).Draw(t, "scope")),
			OnConflict: fsmpb.Unique_Conflict(rapid.IntRange(0, 2).Draw(t, "conflict")),
		}
		switch o.Unique.Mode {
		case fsmpb.Unique_UNIQUE:
			o.Unique.PeriodMs = rapid.SampledFrom([]int64{0, 0, 150}).Draw(t, "period")
			if s.H.M.Version() >= meta.VersionKeyOrder && o.Unique.Scope != fsmpb.Unique_UNTIL_START && rapid.Bool().Draw(t, "wait") {
				o.Unique.OnConflict = fsmpb.Unique_WAIT
			}
		case fsmpb.Unique_THROTTLE:
			o.Unique.PeriodMs, o.Unique.OnConflict = 150, o.Unique.OnConflict&^1
		case fsmpb.Unique_DEBOUNCE:
			o.Unique.PeriodMs, o.Unique.MaxMs = 150, rapid.SampledFrom([]int64{0, 200}).Draw(t, "max")
		}
	}
	if rapid.Bool().Draw(t, "member") {
		id := JobID(rapid.SampledFrom([]string{"B1", "B2"}).Draw(t, "batch"))
		o.Batch = id[:]
	}
	if rapid.IntRange(0, 3).Draw(t, "idempotent") == 0 {
		c.GetSubmitJob().Key = rapid.SampledFrom([]string{"x", "y"}).Draw(t, "userkey")
	}
	if later := o.Unique.GetMode() != fsmpb.Unique_DEBOUNCE; later && rapid.IntRange(0, 5).Draw(t, "later") == 0 {
		c.GetSubmitJob().NotBeforeMs = s.H.Now + 300
	}
	a := s.Apply(With(c, o)).Answers[0]
	switch {
	case a.Refusal == nil && !a.Existing:
		s.jobs = append(s.jobs, JobID(name))
		s.names[JobID(name)] = name
	case a.Refusal != nil && a.Refusal.Code != refusal.CodeExists && a.Refusal.Code != refusal.CodeNotFound &&
		a.Refusal.Code != refusal.CodeConflict:
		t.Fatal(a.Refusal)
	}
}

// Signal sends a signal to a job or a subject. It may be a duplicate, or arrive before or after the
// wait for it.
func (s *Script) Signal(t *rapid.T) {
	if len(s.jobs) == 0 || s.H.M.Version() < meta.Version3 {
		t.Skip()
	}
	key := rapid.SampledFrom([]string{"", "", "k1", "k2"}).Draw(t, "key")
	c := Signal(rapid.SampledFrom(s.jobs).Draw(t, "job"), "", key, `2`)
	if rapid.Bool().Draw(t, "about") {
		c = Signal(record.JobID{}, rapid.SampledFrom([]string{"1", "2"}).Draw(t, "subject"), key, `1`)
	}
	c.GetSendSignal().Request = key != "" && s.H.M.Version() >= meta.VersionRequests && rapid.Bool().Draw(t, "request")
	s.Apply(c)
}

// Link creates or uses an approval link.
func (s *Script) Link(t *rapid.T) {
	if len(s.jobs) == 0 || s.H.M.Version() < meta.Version3 {
		t.Skip()
	}
	job, secret := rapid.SampledFrom(s.jobs).Draw(t, "job"), rapid.SampledFrom([]string{"a", "b"}).Draw(t, "secret")
	if rapid.Bool().Draw(t, "make") {
		s.Apply(Link(job, secret, s.H.Wall()+1000))
		return
	}
	s.Apply(UseLink(job, secret, rapid.Uint32Range(1, 2).Draw(t, "answer")))
}

// Cancel cancels a job.
func (s *Script) Cancel(t *rapid.T) {
	if len(s.jobs) == 0 {
		t.Skip()
	}
	s.Apply(Cancel(rapid.SampledFrom(s.jobs).Draw(t, "job")))
}

// Start moves the start time of a job, or skips its retry backoffs.
func (s *Script) Start(t *rapid.T) {
	if len(s.jobs) == 0 || s.H.M.Version() < meta.Version2 {
		t.Skip()
	}
	if s.H.M.Version() >= meta.VersionRetryNow && rapid.Bool().Draw(t, "retries") {
		s.Apply(RetryNow(rapid.SampledFrom(s.jobs).Draw(t, "job")))
		return
	}
	at, in := int64(0), rapid.SampledFrom([]int64{0, 0, 200, 900}).Draw(t, "in")
	if in > 0 && rapid.Bool().Draw(t, "date") {
		at, in = s.H.Wall()+in, 0
	}
	s.Apply(Start(rapid.SampledFrom(s.jobs).Draw(t, "job"), at, in))
}

// Retry retries a job.
func (s *Script) Retry(t *rapid.T) {
	if len(s.jobs) == 0 {
		t.Skip()
	}
	id := rapid.SampledFrom(s.jobs).Draw(t, "job")
	s.Apply(Retry(id))
	v := s.H.M.View()
	defer v.Close()
	if _, now, err := v.JobHead(id); err == nil && !now.Ended() { // it may have finished again within this entry
		delete(s.ended, id)
	}
}

// Purge occasionally purges a job.
func (s *Script) Purge(t *rapid.T) {
	if len(s.jobs) == 0 || rapid.IntRange(0, 3).Draw(t, "rarely") > 0 {
		t.Skip()
	}
	id := rapid.SampledFrom(s.jobs).Draw(t, "job")
	if r := s.Apply(Purge(id)); r.Answers[0].Refusal == nil && slices.Contains(s.jobs, id) {
		delete(s.ended, id)
		s.purged = append(s.purged, s.names[id])
		s.jobs = slices.DeleteFunc(s.jobs, func(x record.JobID) bool { return x == id })
	}
}

// SetMap changes the parallelism and failure tolerance of a job's map.
func (s *Script) SetMap(t *rapid.T) {
	if len(s.jobs) == 0 || s.H.M.Version() < meta.Version3 {
		t.Skip()
	}
	job := rapid.SampledFrom(s.jobs).Draw(t, "job")
	s.Apply(SetMap(job, "m", rapid.Uint32Range(0, 3).Draw(t, "parallel"), rapid.IntRange(-1, 3).Draw(t, "tolerate")))
}

// Change replaces the input of a job or of one of its steps.
func (s *Script) Change(t *rapid.T) {
	if len(s.jobs) == 0 || s.H.M.Version() < meta.Version3 {
		t.Skip()
	}
	step := rapid.SampledFrom([]string{"", "", "a", "b", "last"}).Draw(t, "step")
	s.Apply(ChangeInput(rapid.SampledFrom(s.jobs).Draw(t, "job"), step,
		rapid.SampledFrom([]string{"[1,2]", "[]", "[3,4,5,6,7]"}).Draw(t, "input")))
}

// Bind pins a job to a worker version, or unpins it.
func (s *Script) Bind(t *rapid.T) {
	if len(s.jobs) == 0 || s.H.M.Version() < meta.Version3 {
		t.Skip()
	}
	s.Apply(Bind(rapid.SampledFrom(s.jobs).Draw(t, "job"), rapid.SampledFrom([]string{"", "", "v1", "v2"}).Draw(t, "version")))
}

// Pause pauses or resumes a job.
func (s *Script) Pause(t *rapid.T) {
	if len(s.jobs) == 0 || s.H.M.Version() < meta.Version3 {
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
