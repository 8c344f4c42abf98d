package journal_test

import (
	"testing"

	"github.com/fanfold/fanfold/fsm/fsmpb"
	"github.com/fanfold/fanfold/fsm/internal/golden"
	"github.com/fanfold/fanfold/fsm/internal/job"
	"github.com/fanfold/fanfold/fsm/internal/record"
)

func TestGolden_Records(t *testing.T) {
	h := &job.Journal{
		ID: 300, Count: 9, Bytes: 5000, Run: 2, Undoable: 1, Fence: record.Fence{Index: 301, Pos: 7}, Sequence: 4,
		Running: []uint64{3, 5}, Awaited: []uint64{5}, Stopped: true,
	}
	records := []golden.Record{{Name: "journal", Encode: h.Encode, Decode: func(b []byte) any { return job.DecodeJournal(b) }, Want: h}}
	one := job.Value{Inline: []byte("1")}
	for _, e := range []*job.Entry{
		{Kind: job.EntryStep, Name: "s", Occurrence: 2, Added: true, StartedMS: 5, FinishedMS: 6, Value: one},
		{
			Kind: job.EntryCall, Name: "c", Sum: 300, Seq: 8, Child: golden.ID, HandledBy: 4, Undoable: true,
			Err: &fsmpb.Error{Type: "t", Message: "m", Details: "{}"},
		},
		{Kind: job.EntryTimer, Name: "t", DueMS: 300},
		{Kind: job.EntryFirst, Name: "f", Cases: []job.Case{{Entry: 3}, {Signal: "go"}}, Winner: 1},
		{Kind: job.EntryCompensation, Name: "u", Value: one, Graph: []byte("{}"), Undoes: 1, Undoable: true},
		{Kind: job.EntryMarker, Name: "m", TookMS: 300, Copied: true},
		{Kind: job.EntryReply, Name: "r", Request: record.KeyHash{1}, Child: golden.ID},
	} {
		records = append(records, golden.Record{
			Name: "journal entry (" + e.Kind.String() + ")", Encode: e.Encode, Want: string(e.Encode()),
			Decode: func(b []byte) any { return string(job.DecodeEntry(b).Encode()) },
		})
	}
	held := &job.Journal{
		ID: 1, Running: h.Running, Awaited: h.Awaited, AwaitsRoom: true, CallsBelow: 2, Strict: true, Seen: 3, Unexpected: true,
		Hold:    &job.Hold{Entry: 4, Reason: "r", Worker: "w", Session: 5, Offers: 6, SinceMS: 7, OfferedMS: 8},
		Failing: &job.FailingStep{Name: "s", Occurrence: 9, SinceMS: 10, MaxAttempts: 11},
	}
	records = append(records, golden.Record{Name: "journal (version 7)", Encode: held.Encode, Decode: records[0].Decode, Want: held})
	begun := &job.Journal{
		ID: 1, Running: h.Running, Awaited: h.Awaited, SignalWindow: 2,
		Begun: &job.StepID{Name: "s", Occurrence: 3}, Hold: &job.Hold{InStep: true, MeantFor: 4},
	}
	records = append(records, golden.Record{
		Name: "journal (version 8)", Encode: begun.Encode, Decode: records[0].Decode, Want: begun,
	})
	rewound := &job.Journal{ID: 1, Running: h.Running, Awaited: h.Awaited, RewindTo: 2, Messages: job.Messages{
		Receipts: 3, ReceiptBytes: 4, Resend: true, Excess: golden.ID,
		Wait: &job.MessageWait{Reason: "r", Inbox: golden.ID, SinceMS: 5, DueMS: 6},
	}}
	records = append(records, golden.Record{
		Name: "journal (rewound)", Encode: rewound.Encode, Decode: records[0].Decode, Want: rewound,
	})
	discarding := &job.Journal{Running: h.Running, Awaited: h.Awaited, Discarded: []record.JobID{{1}}}
	direct := &job.Entry{Kind: job.EntrySignal, Name: "s", Direct: true}
	records = append(records,
		golden.Record{
			Name: "journal (removed calls)", Encode: discarding.Encode, Decode: records[0].Decode, Want: discarding,
		},
		golden.Record{
			Name: "journal entry (direct signal)", Encode: direct.Encode, Want: true,
			Decode: func(b []byte) any { return job.DecodeEntry(b).Direct },
		})
	question := &job.Entry{Kind: job.EntryQuestion, Name: "q", DueMS: 300, Question: job.QuestionID{1}, TakenBy: 2}
	records = append(records, golden.Record{
		Name: "journal entry (question)", Encode: question.Encode, Want: string(question.Encode()),
		Decode: func(b []byte) any { return string(job.DecodeEntry(b).Encode()) },
	})
	late := &job.Journal{Running: h.Running, Awaited: h.Awaited, CompensatesLate: true}
	records = append(records, golden.Record{
		Name: "journal (late compensations)", Encode: late.Encode, Decode: records[0].Decode, Want: late,
	})
	golden.Test(t, records)
}
