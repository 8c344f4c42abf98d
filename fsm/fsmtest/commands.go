package fsmtest

import (
	"crypto/sha256"
	"testing"

	"google.golang.org/protobuf/proto"

	"github.com/fanfold/fanfold/dag"
	"github.com/fanfold/fanfold/fsm/fsmpb"
	"github.com/fanfold/fanfold/fsm/internal/job"
	"github.com/fanfold/fanfold/fsm/internal/record"
	"github.com/fanfold/fanfold/fsm/internal/txn"
)

// JobID derives an ID from a name. Tests also use it for batches and other objects.
func JobID(name string) record.JobID {
	s := sha256.Sum256([]byte(name))
	return record.JobID(s[:16])
}

// Submit returns the submission of the named job with a JSON input.
func Submit(job string, g *dag.Graph, input string) *fsmpb.Command {
	id := JobID(job)
	return &fsmpb.Command{Kind: &fsmpb.Command_SubmitJob{SubmitJob: &fsmpb.SubmitJob{
		Job: id[:], Namespace: "default", Graph: dag.Encode(g), Input: Inline(input),
	}}}
}

// Inline returns a JSON document as an inline value.
func Inline(doc string) *fsmpb.Value { return &fsmpb.Value{Inline: []byte(doc)} }

// With sets the options of a submission and returns it.
func With(c *fsmpb.Command, o *fsmpb.JobOptions) *fsmpb.Command {
	b, err := proto.MarshalOptions{Deterministic: true}.Marshal(o)
	record.Must(err)
	c.GetSubmitJob().Options = b
	return c
}

// Unique replaces the options of a submission with a unique key, and returns the submission.
func Unique(c *fsmpb.Command, u *fsmpb.Unique) *fsmpb.Command {
	return With(c, &fsmpb.JobOptions{Unique: u})
}

// WithOptions sets the options of a submission and returns it. Unlike With, it does not sort the
// keys of map fields.
func WithOptions(c *fsmpb.Command, o *fsmpb.JobOptions) *fsmpb.Command {
	c.GetSubmitJob().Options, _ = proto.Marshal(o)
	return c
}

// Partitioned returns the submission of a one-task job with a fairness key, which may be empty.
func Partitioned(t testing.TB, job, partition string, o dag.Options) *fsmpb.Command {
	c := Submit(job, Build(t, "one", func(b *dag.Builder) {
		b.Output(b.Task("s", dag.Step{Task: "t", Input: dag.Input(), Options: o}))
	}), `1`)
	if partition != "" {
		c.GetSubmitJob().Options, _ = proto.Marshal(&fsmpb.JobOptions{Partition: partition})
	}
	return c
}

// OpenWorker returns the command that opens a session on the queue "default" for the given task
// types.
func OpenWorker(name string, slots uint32, kinds ...string) *fsmpb.Command {
	o := &fsmpb.OpenSession{Namespace: "default", Worker: name, TtlMs: 10_000, Nonce: make([]byte, 16)}
	s := sha256.Sum256([]byte(name))
	copy(o.Nonce, s[:])
	o.Queues = []*fsmpb.QueueSlots{{Queue: "default", Slots: slots}}
	for _, k := range kinds {
		o.Kinds = append(o.Kinds, &fsmpb.TaskKind{Name: k})
	}
	return &fsmpb.Command{Kind: &fsmpb.Command_OpenSession{OpenSession: o}}
}

// CloseWorker returns the command that closes a session. If lost is set, the worker has crashed.
func CloseWorker(session uint64, lost bool) *fsmpb.Command {
	return &fsmpb.Command{Kind: &fsmpb.Command_CloseSession{CloseSession: &fsmpb.CloseSession{Session: session, Lost: lost}}}
}

// Prefetch returns the command that lets a session lease the given number of tasks from a queue in
// addition to its slots.
func Prefetch(session uint64, queue string, tasks int) *fsmpb.Command {
	return &fsmpb.Command{Kind: &fsmpb.Command_SetPrefetch{
		SetPrefetch: &fsmpb.SetPrefetch{Session: session, Queue: queue, Tasks: uint32(tasks)},
	}}
}

// Connected returns the command that marks a session as connected or disconnected.
func Connected(session uint64, is bool) *fsmpb.Command {
	return &fsmpb.Command{Kind: &fsmpb.Command_SetConnected{SetConnected: &fsmpb.SetConnected{Session: session, Connected: is}}}
}

// Complete returns the report that a leased task succeeded with the result doc.
func Complete(g txn.Grant, doc string) *fsmpb.Command {
	return &fsmpb.Command{Kind: &fsmpb.Command_CompleteTask{CompleteTask: &fsmpb.CompleteTask{
		Session: g.Session, Fence: g.Fence.Proto(), Task: g.Task.Proto(), Result: Inline(doc),
	}}}
}

// Together returns one report with the results of consecutive map items, starting at g.
func Together(g txn.Grant, docs ...string) *fsmpb.Command {
	c := &fsmpb.CompleteItems{Session: g.Session, Fence: g.Fence.Proto(), Task: g.Task.Proto()}
	for _, doc := range docs {
		c.Results = append(c.Results, []byte(doc))
	}
	return &fsmpb.Command{Kind: &fsmpb.Command_CompleteItems{CompleteItems: c}}
}

// Failure returns the report that a leased task failed. A permanent failure is not retried.
func Failure(g txn.Grant, msg string, permanent bool) *fsmpb.Command {
	return &fsmpb.Command{Kind: &fsmpb.Command_FailTask{FailTask: &fsmpb.FailTask{
		Session: g.Session, Fence: g.Fence.Proto(), Task: g.Task.Proto(), Permanent: permanent,
		Error: &fsmpb.Error{Type: "test", Message: msg},
	}}}
}

// Rejection is a permanent failure that states that the attempt had no effect.
func Rejection(g txn.Grant, msg string) *fsmpb.Command {
	c := Failure(g, msg, true)
	c.GetFailTask().NoEffect = true
	return c
}

func failureOf(g txn.Grant, errorType string) *fsmpb.Command {
	c := Failure(g, "err", false)
	c.GetFailTask().Error.Type = errorType
	return c
}

// RateLimited returns the report that a task was rate-limited, which pauses its task type for ms
// milliseconds.
func RateLimited(g txn.Grant, ms int64) *fsmpb.Command {
	c := Failure(g, "429", false)
	c.GetFailTask().RateLimitedMs = ms
	return c
}

// Release returns the command that puts a leased task back in its queue.
func Release(g txn.Grant) *fsmpb.Command {
	return &fsmpb.Command{Kind: &fsmpb.Command_ReleaseTask{ReleaseTask: &fsmpb.ReleaseTask{
		Session: g.Session, Fence: g.Fence.Proto(), Task: g.Task.Proto(),
	}}}
}

// Save returns the command that stores doc as a checkpoint of a leased task.
func Save(g txn.Grant, slot uint32, name string, seq uint64, doc string) *fsmpb.Command {
	return &fsmpb.Command{Kind: &fsmpb.Command_SaveTask{SaveTask: &fsmpb.SaveTask{
		Session: g.Session, Fence: g.Fence.Proto(), Task: g.Task.Proto(), Slot: slot, Name: name, Seq: seq, Data: []byte(doc),
	}}}
}

// LogLines returns the command that appends lines to the log of a leased task.
func LogLines(g txn.Grant, texts ...string) *fsmpb.Command {
	l := &fsmpb.TaskLines{Fence: g.Fence.Proto(), Task: g.Task.Proto()}
	for i, text := range texts {
		l.Lines = append(l.Lines, &fsmpb.LogLine{TimeMs: int64(1000 + i), Level: int32(4 * i), Text: text})
	}
	return &fsmpb.Command{Kind: &fsmpb.Command_LogTask{LogTask: &fsmpb.LogTask{Session: g.Session, Tasks: []*fsmpb.TaskLines{l}}}}
}

// Tell returns the command by which a leased task sets attributes of its job, and publishes value
// under the name show.
func Tell(g txn.Grant, attributes map[string]string, show, value string) *fsmpb.Command {
	return &fsmpb.Command{Kind: &fsmpb.Command_TellJob{TellJob: &fsmpb.TellJob{
		Session: g.Session, Fence: &fsmpb.Fence{Index: g.Fence.Index, Pos: g.Fence.Pos}, Task: g.Task.Proto(),
		Attributes: attributes, Show: show, Value: []byte(value),
	}}}
}

// Cancel returns the command that cancels a job.
func Cancel(job record.JobID) *fsmpb.Command {
	return &fsmpb.Command{Kind: &fsmpb.Command_CancelJob{CancelJob: &fsmpb.CancelJob{Job: job[:], Reason: "test"}}}
}

// Start returns the command that reschedules a job's start. The argument at is a wall time, and the
// argument in is a delay in milliseconds. If both are 0, the job starts at once.
func Start(job record.JobID, at, in int64) *fsmpb.Command {
	return &fsmpb.Command{Kind: &fsmpb.Command_StartJob{StartJob: &fsmpb.StartJob{Job: job[:], NotBeforeMs: at, StartInMs: in}}}
}

// RetryNow returns the command that skips the retry backoffs of a job's tasks.
func RetryNow(job record.JobID) *fsmpb.Command {
	return &fsmpb.Command{Kind: &fsmpb.Command_StartJob{StartJob: &fsmpb.StartJob{Job: job[:], Retries: true}}}
}

// Retry returns the command that retries a failed or canceled job.
func Retry(job record.JobID) *fsmpb.Command {
	return RetryAnswering(job, &fsmpb.Answers{Repeat: []string{"*"}})
}

// RetryAnswering is Retry with the given answers, which may be nil. Retry accepts whatever it repeats.
func RetryAnswering(job record.JobID, answers *fsmpb.Answers) *fsmpb.Command {
	return &fsmpb.Command{Kind: &fsmpb.Command_RetryJob{RetryJob: &fsmpb.RetryJob{Job: job[:], Answers: answers}}}
}

// Purge returns the command that deletes a finished job.
func Purge(job record.JobID) *fsmpb.Command {
	return &fsmpb.Command{Kind: &fsmpb.Command_PurgeJob{PurgeJob: &fsmpb.PurgeJob{Job: job[:]}}}
}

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

// Bind returns the command that pins a job to a worker version, or unpins it if version is empty.
func Bind(job record.JobID, version string) *fsmpb.Command {
	return &fsmpb.Command{Kind: &fsmpb.Command_BindJob{BindJob: &fsmpb.BindJob{Job: job[:], Version: version}}}
}

// ChangeInput returns the command that replaces the input of a step, or of the job if step is
// empty.
func ChangeInput(job record.JobID, step, input string) *fsmpb.Command {
	return &fsmpb.Command{Kind: &fsmpb.Command_ChangeInput{
		ChangeInput: &fsmpb.ChangeInput{Job: job[:], Step: step, Input: Inline(input), Answers: sameKeys},
	}}
}

var sameKeys = &fsmpb.Answers{SameKey: []string{"*"}}

// Signal returns the command that sends the signal "go" to a job, or to a subject if job is zero.
func Signal(job record.JobID, subject, key, value string) *fsmpb.Command {
	c := &fsmpb.SendSignal{Namespace: "default", Name: "go", Subject: subject, Key: key, Value: []byte(value)}
	if !job.IsZero() {
		c.Job = job[:]
	}
	return &fsmpb.Command{Kind: &fsmpb.Command_SendSignal{SendSignal: c}}
}

// Link returns the command that creates an approval link for a job's signal "go", valid until the
// wall time untilMS.
func Link(job record.JobID, secret string, untilMS int64) *fsmpb.Command {
	sum := sha256.Sum256([]byte(secret))
	return &fsmpb.Command{Kind: &fsmpb.Command_CreateLink{CreateLink: &fsmpb.CreateLink{Namespace: "default",
		Job: job[:], Name: "go", Sha256: sum[:], Person: "ann", UntilMs: untilMS,
		Answers: []*fsmpb.Choice{{Label: "Yes", Value: []byte(`1`)}, {Label: "No", Value: []byte(`2`)}}}}}
}

// UseLink returns the command that answers through an approval link.
func UseLink(job record.JobID, secret string, answer uint32) *fsmpb.Command {
	sum := sha256.Sum256([]byte(secret))
	return &fsmpb.Command{Kind: &fsmpb.Command_UseLink{UseLink: &fsmpb.UseLink{Job: job[:], Sha256: sum[:], Answer: answer}}}
}

// HashNow returns the command that hashes the whole state. The result appears in Harness.Hash.
func HashNow() *fsmpb.Command {
	return &fsmpb.Command{Kind: &fsmpb.Command_HashState{HashState: &fsmpb.HashState{}}}
}

func chunk(blob [16]byte, n uint32, data []byte) *fsmpb.Command {
	return &fsmpb.Command{Kind: &fsmpb.Command_PutChunk{PutChunk: &fsmpb.PutChunk{Blob: blob[:], Index: n, Data: data}}}
}

// Upload returns the commands that store doc in chunks, and the value that refers to the blob.
func Upload(name string, doc []byte) ([]*fsmpb.Command, *fsmpb.Value) {
	s := sha256.Sum256([]byte(name))
	id := [16]byte(s[:16])
	var cmds []*fsmpb.Command
	var sums []byte
	for n := 0; n*job.ChunkBytes < len(doc); n++ {
		part := doc[n*job.ChunkBytes : min((n+1)*job.ChunkBytes, len(doc))]
		cmds = append(cmds, chunk(id, uint32(n), part))
		sum := sha256.Sum256(part)
		sums = append(sums, sum[:]...)
	}
	sum := sha256.Sum256(sums)
	return cmds, &fsmpb.Value{Blob: &fsmpb.Blob{Id: id[:], Size: uint64(len(doc)), Sha256: sum[:]}}
}

// Finished says that a result is being uploaded, for a report or for the write with that sequence.
func Finished(g txn.Grant, sequence uint64) *fsmpb.Command {
	c := &fsmpb.MarkFinished{Session: g.Session, Fence: g.Fence.Proto(), Task: g.Task.Proto(), Sequence: sequence}
	return &fsmpb.Command{Kind: &fsmpb.Command_MarkFinished{MarkFinished: c}}
}
