package convert

import (
	"errors"

	"github.com/fanfold/fanfold/engine"
	"github.com/fanfold/fanfold/fsm"
	"github.com/fanfold/fanfold/fsm/fsmpb"
	apiv1 "github.com/fanfold/fanfold/sdk/api/v1"
)

const (
	errorTypeMax    = 255
	errorMessageMax = 4 << 10
	errorStackMax   = 16 << 10
)

// reportMessages holds the messages that one report becomes, so that a slice of them needs one
// allocation.
type reportMessages struct {
	cmd   fsmpb.Command
	fence fsmpb.Fence
	task  fsmpb.TaskRef
	value fsmpb.Value

	complete     fsmpb.CompleteTask
	completeKind fsmpb.Command_CompleteTask
}

// ParseReports converts a worker's reports to commands; fences[i] belongs to cmds[i]. Malformed
// reports are returned as rejections. Their leases stay valid, and the worker must report again.
func ParseReports(session uint64, reports []*apiv1.Report) (cmds []*fsmpb.Command, fences []fsm.Fence, wrong engine.Acks) {
	slab := make([]reportMessages, len(reports))
	cmds = make([]*fsmpb.Command, 0, len(reports))
	fences = make([]fsm.Fence, 0, len(reports))
	for i, r := range reports {
		one, f := &slab[i], ParseFence(r.GetFence())
		if refusal := one.fill(session, r); refusal != nil {
			wrong.Fences = append(wrong.Fences, f)
			wrong.Answers = append(wrong.Answers, fsm.Answer{Refusal: refusal})
			continue
		}
		cmds, fences = append(cmds, &one.cmd), append(fences, f)
	}
	return cmds, fences, wrong
}

func (o *reportMessages) fill(session uint64, r *apiv1.Report) *fsm.Refusal {
	o.fence.Index, o.fence.Pos = r.GetFence().GetIndex(), r.GetFence().GetPos()
	o.task.Job, o.task.Step, o.task.Shard = r.GetTask().GetJob(), r.GetTask().GetStep(), r.GetTask().GetShard()
	if len(r.GetItems()) > 0 {
		return o.fillItems(session, r.GetItems())
	}
	switch out := r.GetOutcome().(type) {
	case *apiv1.Report_Result:
		var refusal *fsm.Refusal
		if errors.As(FillValue(&o.value, "the result", out.Result), &refusal) {
			return refusal
		}
		if len(r.GetReplies()) > 0 {
			var err error
			if o.complete.Replies, err = Replies(r.GetReplies()); errors.As(err, &refusal) {
				return refusal
			}
		}
		o.complete.Session = session
		o.complete.Fence = &o.fence
		o.complete.Task = &o.task
		o.complete.Result = &o.value
		o.completeKind.CompleteTask = &o.complete
		o.cmd.Kind = &o.completeKind
	case *apiv1.Report_Failure:
		f := out.Failure
		o.cmd.Kind = &fsmpb.Command_FailTask{FailTask: &fsmpb.FailTask{
			Session: session, Fence: &o.fence, Task: &o.task, Error: errorOf(f.GetError()),
			Permanent: f.GetPermanent(), Snooze: f.GetSnooze(), Discard: f.GetDiscard(), Timeout: f.GetTimeout(),
			Stuck:         f.GetStuck(),
			Crash:         f.GetCrash(),
			Step:          failedStep(f.GetStep()),
			MaxAttempts:   f.GetMaxAttempts(),
			Begun:         parseBegunStep(r.GetBegun()),
			HeldAt:        f.GetHeldAt(),
			NoEffect:      f.GetNoEffect(),
			RenamedField:  f.GetRenamedField(),
			Returned:      f.GetReturned()[:min(len(f.GetReturned()), fsm.MaxJournalRecords)],
			RetryAfterMs:  min(max(0, f.GetRetryAfterMs()), DurationMaxMS),
			RateLimitedMs: min(max(0, f.GetRateLimitedMs()), DurationMaxMS),
			UnreachableMs: max(0, f.GetUnreachableMs()),
		}}
		if f != nil && f.UndecodableInput != nil {
			o.cmd.GetFailTask().UndecodableInput = new(Truncate(*f.UndecodableInput, errorTypeMax))
		}
	case *apiv1.Report_Release:
		o.cmd.Kind = &fsmpb.Command_ReleaseTask{ReleaseTask: &fsmpb.ReleaseTask{
			Session: session, Fence: &o.fence, Task: &o.task, LeaseLost: r.GetLeaseLost(), Unstarted: r.GetUnstarted(),
			Begun: parseBegunStep(r.GetBegun()),
		}}
	default:
		return Refuse(fsm.CodeInvalid, "a report needs a result, a failure or a release")
	}
	return nil
}

// fillItems converts the results of map items that were dispatched as one assignment.
func (o *reportMessages) fillItems(session uint64, results [][]byte) *fsm.Refusal {
	size := 0
	for _, doc := range results {
		size += len(doc)
		if size > InlineMax || !ValidJSON(doc) {
			return Refuse(fsm.CodeConflict, "the results are too large in total, or one is not JSON: report them separately")
		}
	}
	o.cmd.Kind = &fsmpb.Command_CompleteItems{
		CompleteItems: &fsmpb.CompleteItems{Session: session, Fence: &o.fence, Task: &o.task, Results: results},
	}
	return nil
}

// errorOf truncates an error to the log's limits. It keeps the beginning, which tells a reader the
// most.
func errorOf(e *apiv1.TaskError) *fsmpb.Error {
	cut := &fsmpb.Error{
		Type: Truncate(e.GetType(), errorTypeMax), Message: Truncate(e.GetMessage(), errorMessageMax),
		Stack: Truncate(e.GetStack(), errorStackMax),
	}
	if len(e.GetDetails()) <= errorMessageMax { // a part of a document would be useless
		cut.Details = e.GetDetails()
	}
	if len(e.GetChain()) <= errorTypeMax {
		cut.Chain = e.GetChain()
	}
	return cut
}

// ack holds the messages of one acknowledgment in one allocation.
type ack struct {
	msg   apiv1.Ack
	fence apiv1.Fence
}

// Acks converts the answers to a worker's reports.
func Acks(all []engine.Acks) []*apiv1.Ack {
	n := 0
	for _, a := range all {
		n += len(a.Fences)
	}
	if n == 0 {
		return nil
	}
	slab := make([]ack, n)
	out := make([]*apiv1.Ack, 0, n)
	for _, a := range all {
		for i, f := range a.Fences {
			one := &slab[len(out)]
			one.fence.Index, one.fence.Pos = f.Index, f.Pos
			one.msg.Fence = &one.fence
			if a.Writes != nil {
				one.msg.JournalWrite, one.msg.Paused = a.Writes[i], a.Answers[i].State == fsm.JobPaused
			}
			if no := a.Answers[i].Refusal; no != nil {
				one.msg.Code, one.msg.Message = string(no.Code), no.Message
			} else if a.Answers[i].Again { // only a journal write can be deferred
				one.msg.Code = "AGAIN"
			} else {
				one.msg.Accepted, one.msg.Dead = true, a.Answers[i].Dead
			}
			out = append(out, &one.msg)
		}
	}
	return out
}

// ParseTaskLogs converts the log lines of tasks, truncating them to the state machine's limits.
func ParseTaskLogs(logs []*apiv1.TaskLog) []*fsmpb.TaskLines {
	out := make([]*fsmpb.TaskLines, 0, len(logs))
	for _, l := range logs {
		one := &fsmpb.TaskLines{
			Fence:   &fsmpb.Fence{Index: l.GetFence().GetIndex(), Pos: l.GetFence().GetPos()},
			Task:    &fsmpb.TaskRef{Job: l.GetTask().GetJob(), Step: l.GetTask().GetStep(), Shard: l.GetTask().GetShard()},
			Dropped: l.GetDropped(),
		}
		size := 0
		for _, line := range l.GetLines() {
			text := Truncate(line.GetText(), fsm.LogTextMax)
			size += len(text)
			if size > fsm.LogTaskMax {
				one.Dropped++ // over the limit for one task; the SDKs never send that much
				continue
			}
			one.Lines = append(one.Lines, &fsmpb.LogLine{TimeMs: line.GetTimeMs(), Level: line.GetLevel(), Text: text})
		}
		out = append(out, one)
	}
	return out
}

// AwaitedJob returns the job that a progress report says its handler awaits, or "" if that is not a
// valid ID.
func AwaitedJob(p *apiv1.Progress) string {
	if p.GetAwaiting() == "" {
		return ""
	}
	id, err := fsm.ParseJobID(p.GetAwaiting())
	if err != nil {
		return ""
	}
	return id.String()
}
