package convert

import (
	"errors"

	"github.com/fanfold/fanfold/dag"
	"github.com/fanfold/fanfold/engine"
	"github.com/fanfold/fanfold/fsm"
	"github.com/fanfold/fanfold/fsm/fsmpb"
	apiv1 "github.com/fanfold/fanfold/sdk/api/v1"
)

// journalWriteMax limits the encoded size of one write. It has room for a graph of the maximum size.
const journalWriteMax = 2 << 20

// writeMessages holds the messages that one write becomes, so that they need one allocation.
type writeMessages struct {
	cmd   fsmpb.Command
	kind  fsmpb.Command_WriteJournal
	write fsmpb.WriteJournal
	fence fsmpb.Fence
	task  fsmpb.TaskRef
}

// ParseJournalWrite converts a write of a durable function. The argument scope has the queues of the
// worker's token.
func ParseJournalWrite(session uint64, w *apiv1.JournalWrite, scope []string) (*fsmpb.Command, *fsm.Refusal) {
	switch {
	case w.GetSequence() == 0:
		return nil, Refuse(fsm.CodeInvalid, "the writes of an attempt are numbered from 1")
	case len(w.GetRecords()) > fsm.MaxJournalRecords || w.SizeVT() > journalWriteMax:
		return nil, Refuse(fsm.CodeTooLarge, "a write to a journal can have at most 100 records and 2 MiB")
	}
	m := new(writeMessages)
	m.fence.Index, m.fence.Pos = w.GetFence().GetIndex(), w.GetFence().GetPos()
	m.task.Job, m.task.Step, m.task.Shard = w.GetTask().GetJob(), w.GetTask().GetStep(), w.GetTask().GetShard()
	m.cmd.Kind, m.kind.WriteJournal = &m.kind, &m.write
	c := &m.write
	c.Session, c.Fence, c.Task = session, &m.fence, &m.task
	c.Sequence, c.After, c.Cancel, c.Suspend, c.Await = w.Sequence, w.After, w.Cancel, w.Suspend, w.Await
	c.Strict = w.Strict
	c.CallsBelow = w.CallsBelow
	c.MoreCases = journalCases(w.MoreCases)
	c.StepTimeoutMs = w.StepTimeoutMs
	c.SignalWindow = w.SignalWindow
	c.Compensate = w.Compensate
	c.Spent = w.Spent
	c.Commit = w.Commit
	c.Final = w.Final
	c.UndecodableSignal = Truncate(w.UndecodableSignal, errorMessageMax)
	var refusal *fsm.Refusal
	if err := fillJournalWrite(c, w, scope); errors.As(err, &refusal) {
		return nil, refusal
	} else if err != nil {
		return nil, Refuse(fsm.CodeInvalid, err.Error())
	}
	return &m.cmd, nil
}

func fillJournalWrite(c *fsmpb.WriteJournal, w *apiv1.JournalWrite, scope []string) (err error) {
	for _, r := range w.Records {
		out := journalRecord(r)
		out.SignalOrder = r.GetSignalOrder()
		out.Question = r.GetQuestion()
		if r.GetValue() != nil {
			if out.Value, err = ParseValue("the value", r.Value); err != nil {
				return err
			}
		}
		if out.Options, err = ParseJobOptions(r.GetOptions(), out.Value); err != nil {
			return err
		}
		if len(out.Graph) > 0 {
			c.Scope = scope
		}
		c.Records = append(c.Records, out)
	}
	if w.NextInput != nil {
		if c.NextInput, err = ParseValue("the next input", w.NextInput); err != nil {
			return err
		}
	}
	if len(w.Replies) > 0 {
		c.Replies, err = Replies(w.Replies)
	}
	return err
}

// journalRecord converts the parts of a record that the state machine validates.
func journalRecord(r *apiv1.JournalRecord) *fsmpb.JournalRecord {
	out := &fsmpb.JournalRecord{
		Kind: uint32(fsm.ParseJournalEntryKind(r.GetKind())), Name: r.GetName(), Occurrence: r.GetOccurrence(), Sum: r.GetSum(), Added: r.GetAdded(),
		Handles: r.GetHandles(), Graph: r.GetGraph(), DelayMs: r.GetDelayMs(), Undoes: r.GetUndoes(),
		Cases: journalCases(r.GetCases()), TookMs: r.GetTookMs(), Retry: r.GetRetry(), Request: r.GetRequest(),
	}
	if r.GetError() != nil {
		out.Error = errorOf(r.Error)
		out.Error.Stack = ""
		out.NoEffect = r.GetNoEffect()
	}
	return out
}

func journalCases(all []*apiv1.JournalCase) (out []*fsmpb.JournalCase) {
	for _, c := range all {
		out = append(out, &fsmpb.JournalCase{Entry: c.GetEntry(), Signal: c.GetSignal()})
	}
	return out
}

// failedStep converts the step of a failure, or returns nil if it has none that could be recorded.
func failedStep(r *apiv1.JournalRecord) *fsmpb.JournalRecord {
	if r == nil || len(r.Name) > dag.MaxName || r.SizeVT() > InlineMax {
		return nil
	}
	return journalRecord(r)
}

// parseBegunStep converts the step of a report, or returns nil if it has none that could be stored.
func parseBegunStep(s *apiv1.JournalStep) *fsmpb.BegunStep {
	if s == nil || len(s.Name) > dag.MaxName {
		return nil
	}
	return &fsmpb.BegunStep{Name: s.Name, Occurrence: s.Occurrence, Number: s.Number}
}

// journalExcerpt converts the part of a journal that goes with an assignment. x may be nil.
func journalExcerpt(x *fsm.JournalExcerpt) *apiv1.JournalExcerpt {
	if x == nil {
		return nil
	}
	out := &apiv1.JournalExcerpt{Id: x.ID, Count: x.Count, Run: x.Run, Running: x.Running}
	for _, e := range x.Entries {
		out.Entries = append(out.Entries, journalEntry(e, true))
	}
	if step := x.Begun; step != nil {
		out.Begun = &apiv1.JournalEntry{Name: step.Name, Occurrence: step.Occurrence, Number: x.Count + 1}
	}
	for _, s := range x.Signals {
		out.Signals = append(out.Signals, &apiv1.BufferedSignal{Name: s.Name, Order: s.Seq, Value: s.Doc})
	}
	out.HasReceipts = x.HasReceipts
	out.Resend = x.Resend
	out.Lenient = x.Lenient
	out.Committed = x.Committed
	out.MessageWaited = x.MessageWaited
	return out
}

// journalEntry converts what a worker needs of an entry.
func journalEntry(e fsm.JournalEntry, withValue bool) *apiv1.JournalEntry {
	out := &apiv1.JournalEntry{
		Number: e.Number, Kind: e.Kind.String(), Name: e.Name, Occurrence: e.Occurrence, State: "WAITING",
		Size: e.Value.Size(), Winner: uint32(e.Winner), Sum: e.Sum, Added: e.Added,
		Copied: e.Copied || e.Kept, Kept: e.Kept, Skippable: e.Skippable,
		Final: e.Final, Spent: e.Spent, NoEffect: e.NoEffect, KeyGeneration: e.KeyGeneration,
	}
	switch out.Kind {
	case "call":
		out.Order = e.Seq
		out.Undoable = e.Undoable
	case "timer", "signal", "reply":
		out.DelayMs = new(max(e.DueMS-e.StartedMS, 0))
	case "question":
		out.Question = e.Question[:]
	case "first":
		if e.Finished() {
			out.Won = &apiv1.JournalCase{Entry: e.Cases[0].Entry, Signal: e.Cases[0].Signal}
		}
	}
	switch {
	case e.Err != nil:
		out.State, out.Error = "FAILURE", &apiv1.TaskError{Type: e.Err.Type, Message: e.Err.Message, Details: e.Err.Details}
		out.Error.Chain = e.Err.Chain
	case e.Finished():
		out.State = "SUCCESS"
	}
	if !e.Child.IsZero() {
		out.Job = e.Child.String()
	}
	out.Large = out.Size > fsm.MaxListedValue
	if withValue && !out.Large {
		out.Value = e.Value.Inline
	}
	return out
}

// Journal converts a page of a journal.
func Journal(page *fsm.JournalView, withValues bool) *apiv1.ListJournalResponse {
	h := &page.Header
	res := &apiv1.ListJournalResponse{
		More: page.More, Step: page.Step, JournalId: h.ID, Count: h.Count, Bytes: h.Bytes, Run: h.Run, WaitingFor: page.Waiting,
		Held: page.Held, Undone: page.Undone, HasReceipts: h.Messages.Receipts > 0, Resend: h.Messages.Resend,
		Lenient: h.Lenient(), Committed: h.Committed, V12Rules: page.V12Rules,
	}
	if step := h.BegunStep(); step != nil {
		res.Begun = &apiv1.JournalEntry{Name: step.Name, Occurrence: step.Occurrence, Number: h.Count + 1}
	}
	if page.Waiting != "" {
		res.Awaited = h.Awaited
	}
	for _, e := range page.Entries {
		out := journalEntry(e.NumberedEntry, withValues)
		out.StartedMs, out.FinishedMs, out.DueMs, out.Cases = e.StartedMS, e.FinishedMS, e.DueMS, e.CaseNames
		out.TookMs = e.TookMS
		if out.DelayMs != nil {
			out.DelayMs = &e.DelayMS // a change of the wall clock must not affect it
		}
		if page.Ended && !e.Finished() {
			out.State = "CANCELED"
		}
		res.Entries = append(res.Entries, out)
	}
	return res
}

// FailingStep converts the step of a journal that waits for another attempt, or returns nil.
func FailingStep(page *fsm.JournalView) *apiv1.JournalEntry {
	if page.Failing == nil {
		return nil
	}
	out := journalEntry(fsm.JournalEntry{Number: page.Header.Count + 1, Entry: page.Failing}, false)
	out.State, out.StartedMs = "RETRY", page.Failing.StartedMS
	return out
}

// ParseJournalStep converts the step that a worker reports as running. s may be nil.
func ParseJournalStep(s *apiv1.JournalStep) engine.JournalStep {
	return engine.JournalStep{Name: Truncate(s.GetName(), dag.MaxName), Occurrence: s.GetOccurrence(), Number: s.GetNumber(), StartedMS: s.GetStartedMs()}
}

// JournalStep is the inverse of ParseJournalStep.
func JournalStep(s engine.JournalStep) *apiv1.JournalStep {
	if s.Name == "" {
		return nil
	}
	return &apiv1.JournalStep{Name: s.Name, Occurrence: s.Occurrence, Number: s.Number, StartedMs: s.StartedMS}
}
