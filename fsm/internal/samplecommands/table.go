package samplecommands

import "github.com/fanfold/fanfold/fsm/fsmpb"

// Reasons for Row.NotModeled.
const (
	noExistingJob = "it does not act on an existing job"
	dispatchOnly  = "it only changes when and where tasks are dispatched; see TestMatch_DispatchAgreesWithTheNaiveModel"
	wholeJobs     = "it submits, signals, cancels or purges whole jobs by rules that its own package tests"
)

var answers = &fsmpb.Answers{NoEffect: []string{"n"}, SameKey: []string{"s"}, Repeat: []string{"r"}}

// Table has one row for each line of fsm/testdata/log.golden, in the same order. Append a row for a
// new command or a new field, and never change the Golden of an existing row. Then extend the file:
//
//	go test ./fsm -run 'TestGolden_Log$' -rewrite
var Table = []Row{
	{NotModeled: wholeJobs, Golden: &fsmpb.SetSchedule{
		Namespace: "ns", Name: "n", Cron: "c", EveryMs: 1, Zone: "z", ZoneData: []byte("d"),
		Graph: emptyJSON, Input: one, RetainMs: 2,
		Options: []byte("o"), Missed: fsmpb.Missed_MISSED_SKIP, MissedMax: 3, Overlap: fsmpb.Overlap_OVERLAP_CANCEL_OLD,
		StartMs: 4, EndMs: 5, JitterMs: 6, LateMs: 7, Paused: true,
	}},
	{NotModeled: wholeJobs, Golden: &fsmpb.DeleteSchedule{Namespace: "ns", Name: "n"}},
	{NotModeled: wholeJobs, Golden: &fsmpb.PauseSchedule{Namespace: "ns", Name: "n", Resume: true, Note: "x"}},
	{NotModeled: wholeJobs, Golden: &fsmpb.TriggerSchedule{Namespace: "ns", Name: "n", Job: id, TickMs: 1}},
	{NotModeled: wholeJobs, Golden: &fsmpb.BackfillSchedule{Namespace: "ns", Name: "n", FromMs: 1, ToMs: 2}},
	{Golden: &fsmpb.SubmitJob{
		Job: id, Namespace: "ns", Graph: emptyJSON, Input: blob, NotBeforeMs: 1, RetainMs: 2, Key: "k",
	}},
	{Target: RunningJob, Golden: &fsmpb.CancelJob{Job: id, Reason: "test"}},
	{Golden: &fsmpb.RetryJob{Job: id}},
	{Golden: &fsmpb.PurgeJob{Job: id}},
	{Golden: &fsmpb.OpenSession{
		Namespace: "ns", Worker: "w", Queues: []*fsmpb.QueueSlots{{Queue: "q", Slots: 3}},
		Kinds:  []*fsmpb.TaskKind{{Name: "t", Types: "x"}},
		Labels: map[string]string{"a": "b"}, TtlMs: 4, Nonce: id,
	}},
	{Golden: &fsmpb.CloseSession{Session: 9, Lost: true}},
	{Golden: &fsmpb.CompleteTask{Session: 9, Fence: fence, Task: task, Result: one}},
	{Golden: &fsmpb.FailTask{
		Session: 9, Fence: fence, Task: task, Permanent: true, Discard: true, Timeout: true, RetryAfterMs: 5,
		Snooze: true, Error: &fsmpb.Error{Type: "test", Message: "boom", Stack: "stack"},
	}},
	{Golden: &fsmpb.ReleaseTask{Session: 9, Fence: fence, Task: task}},
	{NotModeled: noExistingJob, Golden: &fsmpb.PutChunk{Blob: id, Index: 2, Data: []byte("data")}},
	{NotModeled: noExistingJob, Golden: &fsmpb.HashState{}},
	{NotModeled: dispatchOnly, Golden: &fsmpb.DrainSession{Session: 9}},
	{Golden: &fsmpb.InitCluster{Id: id}},
	{NotModeled: wholeJobs, Golden: &fsmpb.StartRedrive{Id: id, Namespace: "ns", Jobs: 3, PeriodMs: 1000,
		Discard: true, Reason: "r", Filter: &fsmpb.DeadFilter{
			Workflow: "w", Queue: "q", ErrorType: "e", Fingerprint: 4, SinceMs: 5, UntilMs: 6,
		}}},
	{NotModeled: wholeJobs, Golden: &fsmpb.StopRedrive{Id: id, Namespace: "ns"}},
	{Target: FailedJob, Golden: &fsmpb.DiscardJob{Job: id, Reason: "r"}},
	{Golden: &fsmpb.TimeOutTask{Session: 9, Fence: fence, Task: task}},
	{NotModeled: dispatchOnly, Golden: &fsmpb.SetQueue{
		Namespace: "ns", Queue: "q", AgeingMs: new(int64(-1)), Weights: map[string]uint32{"a": 2, "b": 3},
		Success: &fsmpb.Retention{AgeMs: 1, Count: 2, Bytes: 3}, Failure: &fsmpb.Retention{Count: 4},
		Canceled: &fsmpb.Retention{Bytes: 5}, Budget: &fsmpb.Budget{Jobs: 6, Bytes: 7},
	}},
	{NotModeled: dispatchOnly, Golden: &fsmpb.SetLimit{Limit: limit}},
	{NotModeled: dispatchOnly, Golden: &fsmpb.DeleteLimit{Limit: limit}},
	{Golden: &fsmpb.SaveTask{
		Session: 9, Fence: fence, Task: task, Slot: 3, Name: "charge", Seq: 4, Data: []byte(`{"a":1}`),
	}},
	{Golden: &fsmpb.LogTask{Session: 9, Tasks: []*fsmpb.TaskLines{{
		Fence: fence, Task: task,
		Lines: []*fsmpb.LogLine{{TimeMs: 1000, Text: "hello"}, {TimeMs: 1001, Level: 4, Text: "world"}},
	}}}},
	{NotModeled: noExistingJob, Golden: &fsmpb.SetWebhook{
		Name: source, Secrets: [][]byte{[]byte("secret")}, Rotate: true,
		Source: &fsmpb.WebhookSource{
			Scheme: "github", ToleranceMs: 1, MaxBytes: 2, Events: []string{"push"},
			Graph: emptyJSON, Options: []byte("o"), RetainMs: 3,
		},
		Endpoint: &fsmpb.WebhookEndpoint{
			Url: "u", Events: []string{"e"}, Workflows: []string{"w"}, Parallel: 4, TimeoutMs: 5,
		},
	}},
	{NotModeled: noExistingJob, Golden: &fsmpb.ChangeWebhook{
		Name: endpoint, Change: fsmpb.WebhookChange_WEBHOOK_CHANGE_TEST,
	}},
	{NotModeled: wholeJobs, Golden: &fsmpb.ReceiveWebhook{
		Namespace: "ns", Source: "s", Delivery: "d", Job: id, Input: blob, Event: "push",
	}},
	{NotModeled: noExistingJob, Golden: &fsmpb.ReportDelivery{
		Delivery: delivery, Attempt: 3, Status: 503, Error: "e", RetryAfterMs: 4,
	}},
	{NotModeled: noExistingJob, Golden: &fsmpb.ReplayDelivery{
		Namespace: "ns", Endpoint: "e", Delivery: delivery, SinceMs: 3,
	}},
	{NotModeled: noExistingJob, Golden: &fsmpb.SetBudget{Budget: &fsmpb.Budget{Jobs: 5, Bytes: 6}}},
	{Golden: &fsmpb.PauseQueue{Namespace: "default", Queue: "q"}},
	{Golden: &fsmpb.ResumeQueue{Namespace: "default", Queue: "q"}},
	{NotModeled: noExistingJob, Golden: &fsmpb.DrainQueue{Namespace: "default", Queue: "q"}},
	{NotModeled: noExistingJob, Golden: &fsmpb.UndrainQueue{Namespace: "default", Queue: "q"}},
	{NotModeled: wholeJobs, Golden: &fsmpb.PurgeQueue{Namespace: "default", Queue: "q"}},
	{NotModeled: wholeJobs, Golden: &fsmpb.CreateBatch{
		Batch: id, Namespace: "ns", Name: "n", ExpiresMs: 1, RetainMs: 2,
		OnSuccess:  &fsmpb.BatchCallback{Graph: emptyJSON, Data: []byte("1"), RetainMs: 3},
		OnComplete: &fsmpb.BatchCallback{}, OnDeath: &fsmpb.BatchCallback{},
	}},
	{NotModeled: wholeJobs, Golden: &fsmpb.CloseBatch{Batch: id}},
	{NotModeled: wholeJobs, Golden: &fsmpb.ReopenBatch{Batch: id}},
	{NotModeled: wholeJobs, Golden: &fsmpb.CancelBatch{Batch: id, Reason: "r"}},
	{NotModeled: wholeJobs, Golden: &fsmpb.PurgeBatch{Batch: id}},
	{Golden: submitWith(BaseOptions)},
	{Golden: &fsmpb.OpenSession{
		Namespace: "ns", Worker: "w", Queues: []*fsmpb.QueueSlots{{Queue: "q", Slots: 3}},
		TtlMs: 4, Nonce: id, Slots: 5, Strict: true,
	}},
	{Golden: &fsmpb.FailTask{
		Session: 9, Fence: fence, Task: task, RateLimitedMs: 1000, Error: &fsmpb.Error{Type: "test", Message: "429"},
	}},
	{Golden: &fsmpb.LogTask{Session: 9, Tasks: []*fsmpb.TaskLines{{
		Fence: fence, Task: task, Dropped: 2, Lines: []*fsmpb.LogLine{{TimeMs: 1, Level: -4, Text: "x"}},
	}}}},
	{NotModeled: dispatchOnly, Golden: &fsmpb.SetPrefetch{Session: 9, Queue: "q", Tasks: 64}},
	{Golden: &fsmpb.FinishUpgrade{Version: 2}},
	{NotModeled: dispatchOnly, Golden: &fsmpb.SetConnected{Session: 9, Connected: true}},
	{NotModeled: noExistingJob, Golden: &fsmpb.SetZones{
		Zones: []*fsmpb.ZoneRules{{Name: "z", Release: "r", Data: []byte("d")}},
	}},
	{Golden: &fsmpb.SetSchedule{
		Namespace: "ns", Name: "n", Cron: "c", Zone: "z", ZoneData: []byte("d"), ZoneRelease: "r",
	}},
	{Golden: submitWith(StartInOptions)},
	{Golden: submitWith(ByValueOptions)},
	{Golden: &fsmpb.StartJob{Job: id, NotBeforeMs: 5, StartInMs: 6}},
	{Golden: &fsmpb.StartJob{Job: id, Retries: true}},
	{NotModeled: noExistingJob, Golden: &fsmpb.SetToken{Name: "n", Sha256: digest, Role: 2, ExpiresMs: 3}},
	{NotModeled: noExistingJob, Golden: &fsmpb.DeleteToken{Name: "n"}},
	{Golden: &fsmpb.SetToken{Name: "n", Sha256: digest, Role: 2, Namespaces: []string{"ns"}, Queues: []string{"q"}}},
	{Golden: &fsmpb.SetToken{Name: "n", Sha256: digest, Role: 5, Nodes: []byte("r")}},
	{NotModeled: noExistingJob, Golden: &fsmpb.Command{
		Kind: &fsmpb.Command_Note{Note: &fsmpb.Note{}},
		By:   &fsmpb.Deed{Who: "w", Certificate: "c", From: "f", Call: "AddNode", Namespace: "ns", What: "x"},
	}},
	{NotModeled: wholeJobs, Golden: &fsmpb.SetNamespace{
		Name: "ns", Jobs: new(uint64), Bytes: new(uint64), Rate: &fsmpb.Rate{N: 1, PeriodMs: 2}, Slots: new(uint64),
	}},
	{NotModeled: wholeJobs, Golden: &fsmpb.DeleteNamespace{Name: "ns"}},
	{Golden: &fsmpb.SendSignal{
		Namespace: "ns", Name: "n", Job: id, JobKey: "j", Unique: "u", Workflow: "w",
		Subject: "s", Value: []byte("1"), Key: "k", By: "b",
	}},
	{Golden: submitWith(UndoOptions)},
	{Golden: submitWith(ChildOptions)},
	{Golden: &fsmpb.CreateLink{
		Namespace: "ns", Job: id, Name: "yes", Sha256: []byte("sum"), Person: "ann", By: "ci", Asks: "is it?",
		UntilMs: 5, Answers: []*fsmpb.Choice{{Label: "Yes", Value: []byte(`1`)}},
	}},
	{Golden: &fsmpb.UseLink{Job: id, Sha256: []byte("sum"), Answer: 1}},
	{Golden: &fsmpb.SetWebhook{Name: source, Source: &fsmpb.WebhookSource{Signal: "yes", About: "/a"}}},
	{Golden: &fsmpb.ReceiveWebhook{Namespace: "ns", Source: "s", Delivery: "d", Input: one, Bare: true}},
	{Golden: &fsmpb.PauseJob{Job: id, Before: "s", Reason: "r", Resume: true}},
	{Golden: &fsmpb.SendSignal{
		Namespace: "ns", Name: "yes", Value: []byte(`1`),
		Start: &fsmpb.SubmitJob{Job: id, Namespace: "ns", Graph: emptyJSON, Input: one},
	}},
	{Golden: submitWith(ItemOptions)},
	{Golden: &fsmpb.SetMap{Job: id, Step: "s", MaxParallel: new(uint32(5)), Tolerate: new(uint64(0))}},
	{Golden: &fsmpb.OpenSession{Namespace: "ns", Worker: "w", Version: "v"}},
	{Golden: &fsmpb.BindJob{Job: id, Version: "v"}},
	{Golden: &fsmpb.TellJob{
		Session: 1, Fence: &fsmpb.Fence{Index: 2, Pos: 3}, Task: firstTask,
		Attributes: map[string]string{"a": "b"}, Show: "s", Value: []byte("1"),
	}},
	{
		Target: RunningJob,
		Golden: &fsmpb.ChangeInput{Job: id, Step: "s", Input: one},
		Valid:  &fsmpb.ChangeInput{Input: &fsmpb.Value{Inline: []byte("[1]")}},
	},
	{Golden: submitWith(ForkOptions)},
	{Golden: &fsmpb.CompleteItems{
		Session: 1, Fence: &fsmpb.Fence{Index: 2, Pos: 3}, Task: firstTask, Results: [][]byte{[]byte("1"), []byte("2")},
	}},
	{Golden: &fsmpb.HashState{From: []byte("k"), MaxBytes: 5}},
	{NotModeled: noExistingJob, Golden: &fsmpb.SetNodeRemoved{Node: "n", Removed: true}},
	{NotModeled: dispatchOnly, Golden: &fsmpb.Announce{
		Session: 1, Isolate: true, Scoped: true, Defaults: []*fsmpb.TaskDefaults{{Task: "t", Options: emptyJSON}},
	}},
	{Golden: &fsmpb.OpenSession{Namespace: "ns", Worker: "w", Announce: &fsmpb.Announce{Isolate: true}}},
	{Golden: &fsmpb.FailTask{Session: 1, Stuck: true}},
	{Golden: submitWith(Version5Options)},
	{NotModeled: dispatchOnly, Golden: &fsmpb.SetDiskPause{Paused: true}},
	{NotModeled: dispatchOnly, Golden: &fsmpb.DetachSessions{ServingMs: 1}},
	{NotModeled: dispatchOnly, Golden: &fsmpb.SetConnected{Session: 9, SilentMs: 1}},
	{Golden: &fsmpb.ReleaseTask{Session: 9, LeaseLost: true, AfterReconnect: true}},
	{Golden: &fsmpb.OpenSession{Namespace: "ns", Worker: "w", Key: 1 << 52}},
	{Golden: submitWith(FamilyOptions)},
	{Golden: &fsmpb.StartRedrive{Id: id, Namespace: "ns", TopLevel: true}},
	{NotModeled: dispatchOnly, Golden: &fsmpb.Announce{Session: 1, Scoped: true, Scope: []string{"q"}, By: &fsmpb.Deed{Who: "w"}}},
	{Golden: &fsmpb.FailTask{Session: 1, Error: &fsmpb.Error{Type: "test", Details: "{}", Cause: "ignored"}}},
	{Golden: &fsmpb.FailTask{Session: 1, Crash: true}},
	{NotModeled: "packages fsm/internal/journal and sdk/durable have random tests of their own", Golden: &fsmpb.WriteJournal{
		Session: 1, Fence: &fsmpb.Fence{Index: 2, Pos: 3}, Task: firstTask, Sequence: 4, After: 5, Cancel: []uint64{1},
		Replies: []*fsmpb.Reply{{Request: id}}, Suspend: true, Await: []uint64{2}, NextInput: one, Scope: []string{"q"},
		Records: []*fsmpb.JournalRecord{{
			Kind: 1, Name: "s", Occurrence: 2, Sum: 3, Added: true, Handles: []uint64{1}, Value: one, Error: &fsmpb.Error{Type: "test"},
			Graph: emptyJSON, Options: []byte{8, 1}, DelayMs: 4, Cases: []*fsmpb.JournalCase{{Entry: 1, Signal: "yes"}}, Undoes: 1,
		}},
	}},
	{Golden: &fsmpb.FailTask{Session: 1, Step: &fsmpb.JournalRecord{Name: "s"}}},
	{Golden: submitWith(&fsmpb.JobOptions{CallScope: []string{"q"}})},
	{NotModeled: wholeJobs, Golden: &fsmpb.CreateBatch{Batch: id, Namespace: "ns", OnDeath: &fsmpb.BatchCallback{CallScope: []string{"q"}}}},
	{Golden: &fsmpb.CompleteTask{Session: 1, Replies: []*fsmpb.Reply{{Request: id, Value: emptyJSON}, {Request: id, Rejection: &fsmpb.Error{Type: "test"}}}}},
	{Golden: &fsmpb.SendSignal{Namespace: "ns", Job: id, Name: "yes", Key: "k", Request: true}},
	{Golden: submitWith(&fsmpb.JobOptions{Unique: &fsmpb.Unique{Key: "k", OnConflict: fsmpb.Unique_WAIT, SharedScope: "s"}})},
	{Golden: &fsmpb.ReleaseTask{Session: 9, Unstarted: true}},
	{Golden: &fsmpb.CloseSession{Session: 9, Unstarted: true}},
	{Golden: &fsmpb.DrainSession{Session: 9, Stopped: true}},
	{Golden: &fsmpb.WriteJournal{
		Session: 1, Strict: true, CallsBelow: 2, MoreCases: []*fsmpb.JournalCase{{Entry: 3}}, StepTimeoutMs: 4,
		Records: []*fsmpb.JournalRecord{{TookMs: 5, Retry: emptyJSON, Request: id}},
	}},
	{Golden: &fsmpb.FailTask{Session: 1, HeldAt: 2}},
	{Golden: &fsmpb.SaveTask{Session: 1, Owner: 2}},
	{Golden: &fsmpb.RetryJob{Job: id, From: &fsmpb.JournalCut{Step: "s", Journal: 1, Entry: 2}}},
	{Golden: submitWith(&fsmpb.JobOptions{ForkFrom: &fsmpb.JournalCut{Entry: 2}})},
	{NotModeled: noExistingJob, Golden: &fsmpb.PurgeReplies{Namespace: "ns", MinAgeMs: 1000, After: []byte("0123456789abcdef")}},
	{NotModeled: noExistingJob, Golden: &fsmpb.AnnounceWorkflows{
		Session: 1, Release: id, Workflows: []*fsmpb.Workflow{{Name: "w", Graph: emptyJSON, Options: []byte{0x60, 1}, Example: "0"}},
	}},
	{NotModeled: wholeJobs, Golden: &fsmpb.SetSchedule{Name: "s", ByName: true}},
	{Golden: &fsmpb.FailTask{Session: 1, MaxAttempts: 2}},
	{Golden: &fsmpb.FailTask{Session: 1, Begun: &fsmpb.BegunStep{Name: "s", Occurrence: 2, Number: 3}}},
	{Golden: &fsmpb.ReleaseTask{Session: 1, Begun: &fsmpb.BegunStep{Name: "s"}}},
	{Golden: &fsmpb.WriteJournal{Session: 1, SignalWindow: 2, Records: []*fsmpb.JournalRecord{{SignalOrder: 3}}}},
	{NotModeled: dispatchOnly, Golden: &fsmpb.SetPrefetch{Session: 9, Queue: "q", Slots: 2}},
	{Golden: &fsmpb.RetryJob{Job: id, Resend: true}},
	{Golden: &fsmpb.SendSignal{Name: "s", Sum: 2}},
	{Golden: submitWith(&fsmpb.JobOptions{WaitingSender: id})},
	{NotModeled: dispatchOnly, Golden: &fsmpb.DeleteQueue{Namespace: "default", Queue: "q"}},
	{NotModeled: noExistingJob, Golden: &fsmpb.DeleteWorkflow{Namespace: "default", Name: "w"}},
	{Golden: &fsmpb.StartRedrive{
		Id: id, Namespace: "ns", Bulk: &fsmpb.Bulk{Action: fsmpb.Bulk_REWIND, Request: id, CutoffMs: 1, Resend: true},
	}},
	{NotModeled: wholeJobs, Golden: &fsmpb.AdvanceBulk{Id: id, Advances: 1, Scanned: id, Jobs: []*fsmpb.BulkJob{
		{Job: id, State: 1, Step: 2, StepState: 3, From: &fsmpb.JournalCut{Entry: 4}, Rejection: "r"},
	}}},
	{NotModeled: noExistingJob, Golden: &fsmpb.ReplayDelivery{Namespace: "ns", InBackoffAfter: new(uint64(1))}},
	{Golden: &fsmpb.WriteJournal{Session: 1, Records: []*fsmpb.JournalRecord{{Question: id}}}},
	{Golden: &fsmpb.CreateLink{Job: id, Question: &fsmpb.QuestionRef{Step: 1, Entry: 2, Id: id}}},
	{NotModeled: dispatchOnly, Golden: &fsmpb.SetQueue{Queue: "q", LatencyTargetMs: new(int64(1000))}},
	{NotModeled: dispatchOnly, Golden: &fsmpb.SetLimit{Limit: &fsmpb.Limit{Partition: "p"}}},
	{Golden: &fsmpb.StartRedrive{Id: id, Bulk: &fsmpb.Bulk{Action: fsmpb.Bulk_START, Descendants: true}}},
	{NotModeled: dispatchOnly, Golden: &fsmpb.SetQueue{Queue: "q", StartedFirst: new(true)}},
	{Golden: &fsmpb.AppendStream{
		Session: 9, Fence: fence, Task: task, Sequence: 1, Overflow: true,
		Batches: []*fsmpb.StreamBatch{
			{Name: "s", Values: []byte("[1]"), TopLevel: true, Saves: 2, SubStep: "o", Owner: 3},
		},
	}},
	{Golden: &fsmpb.WriteJournal{Session: 1, Compensate: []uint64{1}}},
	{Golden: &fsmpb.RetryJob{Job: id, Input: []byte("1")}},
	{Golden: submitWith(&fsmpb.JobOptions{ForkOf: id, ForkReplaces: true})},
	{Golden: submitWith(&fsmpb.JobOptions{Forks: [][]byte{id}, ReplacedBy: id, ReplacedDescendant: id})},
	{Golden: &fsmpb.RetryJob{Job: id, Input: []byte("1"), Step: "s", NoEffect: []string{"s"}}},
	{Target: RunningJob, Golden: &fsmpb.CancelJob{Job: id, NoCompensation: true}},
	{Golden: &fsmpb.FailTask{Session: 9, Fence: fence, Task: task, UnreachableMs: 20_000}},
	{Golden: &fsmpb.FailTask{
		Session: 1, NoEffect: true, Returned: []uint64{2}, UndecodableInput: new("m"), Error: &fsmpb.Error{Chain: id},
		RenamedField: true,
	}},
	{Golden: &fsmpb.WriteJournal{
		Session: 1, Spent: []uint64{2}, Commit: 3, Final: []uint64{4}, UndecodableSignal: "e",
		Records: []*fsmpb.JournalRecord{{NoEffect: true}},
	}},
	{Golden: submitWith(&fsmpb.JobOptions{TickZone: "+01:00[Europe/Berlin]"})},
	{Golden: &fsmpb.RetryJob{Job: id, Answers: answers}},
	{Golden: &fsmpb.ChangeInput{Job: id, Input: one, Answers: answers}},
	{Golden: &fsmpb.StartRedrive{Id: id, Bulk: &fsmpb.Bulk{Action: fsmpb.Bulk_RETRY, Answers: answers}}},
	{Golden: &fsmpb.StartRedrive{Id: id, Bulk: &fsmpb.Bulk{Action: fsmpb.Bulk_RESUME, Force: true}}},
	{NotModeled: "only a restore pauses a cluster", Golden: &fsmpb.ResumeCluster{}},
	{NotModeled: dispatchOnly, Golden: &fsmpb.SetQueue{Queue: "q", ExpectedRevision: "r"}},
	{NotModeled: dispatchOnly, Golden: &fsmpb.SetLimit{CreateOnly: true, ExpectedRevision: "r"}},
	{NotModeled: wholeJobs, Golden: &fsmpb.SetSchedule{CreateOnly: true, ExpectedRevision: "r"}},
	{NotModeled: noExistingJob, Golden: &fsmpb.SetWebhook{CreateOnly: true, ExpectedRevision: "r"}},
	{NotModeled: noExistingJob, Golden: &fsmpb.SetNamespace{CreateOnly: true, ExpectedRevision: "r"}},
	{Golden: &fsmpb.SendSignal{Job: id, Wait: 1}},
	{NotModeled: "it changes only timeouts", Golden: &fsmpb.MarkFinished{
		Session: 9, Fence: fence, Task: task, Sequence: 2,
	}},
	{Golden: &fsmpb.TimeOutTask{Session: 9, Fence: fence, Task: task, StalledMs: 60_000}},
}
