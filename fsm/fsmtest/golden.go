package fsmtest

import (
	"bytes"

	"google.golang.org/protobuf/proto"

	"github.com/fanfold/fanfold/fsm/fsmpb"
	"github.com/fanfold/fanfold/fsm/kernel"
	"github.com/fanfold/fanfold/fsm/record"
)

// GoldenCommands is one of every kind that can be in the log, with every field set.
func GoldenCommands() []*fsmpb.Command {
	id, f := JobID("golden"), record.Fence{Index: 300, Pos: 7}
	ref := record.TaskRef{Job: id, Step: 3, Shard: 1 << 48}
	blob := &fsmpb.Value{Blob: &fsmpb.Blob{Id: id[:], Size: 1 << 20, Sha256: bytes.Repeat([]byte{7}, 32)}}
	g := kernel.Grant{Session: 9, Fence: f, Task: ref}
	fail := Failure(g, "boom", true)
	fail.GetFailTask().Discard, fail.GetFailTask().Timeout = true, true
	fail.GetFailTask().RetryAfterMs, fail.GetFailTask().Snooze = 5, true
	fail.GetFailTask().Error.Stack = "stack"
	lim := &fsmpb.Limit{Namespace: "ns", Scope: fsmpb.LimitScope_LIMIT_SCOPE_TASK, Name: "t", PerPartition: true, Kind: fsmpb.LimitKind_LIMIT_KIND_RATE, N: 5, PeriodMs: 1000, Burst: 2}
	return append([]*fsmpb.Command{
		goldenSchedules()[0], goldenSchedules()[1], goldenSchedules()[2], goldenSchedules()[3], goldenSchedules()[4],
		{Kind: &fsmpb.Command_SubmitJob{SubmitJob: &fsmpb.SubmitJob{Job: id[:], Namespace: "ns", Graph: []byte("{}"), Input: blob, NotBeforeMs: 1, RetainMs: 2, Key: "k"}}},
		Cancel(id), Retry(id), Purge(id),
		{Kind: &fsmpb.Command_OpenSession{OpenSession: &fsmpb.OpenSession{
			Namespace: "ns", Worker: "w", Queues: []*fsmpb.QueueSlots{{Queue: "q", Slots: 3}}, Kinds: []*fsmpb.TaskKind{{Name: "t", Types: "x"}},
			Labels: map[string]string{"a": "b"}, TtlMs: 4, Nonce: id[:],
		}}},
		CloseWorker(9, true), Complete(g, `1`), fail, Release(g), chunk([16]byte(id), 2, []byte("data")), HashNow(),
		{Kind: &fsmpb.Command_DrainSession{DrainSession: &fsmpb.DrainSession{Session: 9}}},
		{Kind: &fsmpb.Command_InitCluster{InitCluster: &fsmpb.InitCluster{Id: id[:]}}},
		{Kind: &fsmpb.Command_StartRedrive{StartRedrive: goldenRedrive(id)}},
		{Kind: &fsmpb.Command_StopRedrive{StopRedrive: &fsmpb.StopRedrive{Id: id[:], Namespace: "ns"}}},
		{Kind: &fsmpb.Command_DiscardJob{DiscardJob: &fsmpb.DiscardJob{Job: id[:], Reason: "r"}}},
		{Kind: &fsmpb.Command_TimeOutTask{TimeOutTask: &fsmpb.TimeOutTask{Session: 9, Fence: f.Proto(), Task: ref.Proto()}}},

		{Kind: &fsmpb.Command_SetQueue{SetQueue: &fsmpb.SetQueue{Namespace: "ns", Queue: "q", AgeingMs: proto.Int64(-1), Weights: map[string]uint32{"a": 2, "b": 3},
			Success: &fsmpb.Retention{AgeMs: 1, Count: 2, Bytes: 3}, Failure: &fsmpb.Retention{Count: 4}, Canceled: &fsmpb.Retention{Bytes: 5}, Budget: &fsmpb.Budget{Jobs: 6, Bytes: 7}}}},
		{Kind: &fsmpb.Command_SetLimit{SetLimit: &fsmpb.SetLimit{Limit: lim}}},
		{Kind: &fsmpb.Command_DeleteLimit{DeleteLimit: &fsmpb.DeleteLimit{Limit: lim}}},
		Save(g, 3, "charge", 4, `{"a":1}`), LogLines(g, "hello", "world"),
		{Kind: &fsmpb.Command_SetWebhook{SetWebhook: &fsmpb.SetWebhook{Name: sourceName("ns", "s"), Secrets: [][]byte{[]byte("secret")}, Rotate: true,
			Source:   &fsmpb.WebhookSource{Scheme: "github", ToleranceMs: 1, MaxBytes: 2, Events: []string{"push"}, Graph: []byte("{}"), Options: []byte("o"), RetainMs: 3},
			Endpoint: &fsmpb.WebhookEndpoint{Url: "u", Events: []string{"e"}, Workflows: []string{"w"}, Parallel: 4, TimeoutMs: 5}}}},
		ChangeHook(EndpointName("ns", "e"), fsmpb.WebhookChange_WEBHOOK_CHANGE_TEST),
		{Kind: &fsmpb.Command_ReceiveWebhook{ReceiveWebhook: &fsmpb.ReceiveWebhook{Namespace: "ns", Source: "s", Delivery: "d", Job: id[:], Input: blob, Event: "push"}}},
		{Kind: &fsmpb.Command_ReportDelivery{ReportDelivery: &fsmpb.ReportDelivery{Delivery: record.DeliveryRef{Endpoint: 1, Seq: 2}.Proto(), Attempt: 3, Status: 503, Error: "e", RetryAfterMs: 4}}},
		{Kind: &fsmpb.Command_ReplayDelivery{ReplayDelivery: &fsmpb.ReplayDelivery{Namespace: "ns", Endpoint: "e", Delivery: record.DeliveryRef{Endpoint: 1, Seq: 2}.Proto(), SinceMs: 3}}},
		{Kind: &fsmpb.Command_SetBudget{SetBudget: &fsmpb.SetBudget{Budget: &fsmpb.Budget{Jobs: 5, Bytes: 6}}}},
		PauseQ("q"), ResumeQ("q"), DrainQ("q"), UndrainQ("q"), PurgeQ("q"),
		{Kind: &fsmpb.Command_CreateBatch{CreateBatch: &fsmpb.CreateBatch{
			Batch: id[:], Namespace: "ns", Name: "n", ExpiresMs: 1, RetainMs: 2,
			OnSuccess: &fsmpb.BatchCallback{Graph: []byte("{}"), Data: []byte("1"), RetainMs: 3}, OnComplete: &fsmpb.BatchCallback{}, OnDeath: &fsmpb.BatchCallback{},
		}}},
		{Kind: &fsmpb.Command_CloseBatch{CloseBatch: &fsmpb.CloseBatch{Batch: id[:]}}},
		{Kind: &fsmpb.Command_ReopenBatch{ReopenBatch: &fsmpb.ReopenBatch{Batch: id[:]}}},
		{Kind: &fsmpb.Command_CancelBatch{CancelBatch: &fsmpb.CancelBatch{Batch: id[:], Reason: "r"}}},
		{Kind: &fsmpb.Command_PurgeBatch{PurgeBatch: &fsmpb.PurgeBatch{Batch: id[:]}}},
	}, goldenLater(id, g)...)
}

// GoldenOptions are a job's options with every field set.
func GoldenOptions() []byte {
	id := JobID("golden")
	raw, err := proto.MarshalOptions{Deterministic: true}.Marshal(&fsmpb.JobOptions{
		Partition: "p", Priority: 2, StartByMs: 3, StartWithinMs: 4, TimeoutMs: 5, Batch: id[:],
		Unique: &fsmpb.Unique{Key: "k", Derived: true, Mode: fsmpb.Unique_DEBOUNCE, Scope: fsmpb.Unique_UNTIL_START,
			OnConflict: fsmpb.Unique_REJECT, PeriodMs: 6, MaxMs: 7},
		Schedule: "s", TickMs: 8, ScheduleId: id[:], Headers: map[string]string{"a": "b", "c": "d"},
	})
	record.Must(err)
	return raw
}

// goldenLater are commands with fields that came after the first line of their kind.
func goldenLater(id record.JobID, g kernel.Grant) []*fsmpb.Command {
	return []*fsmpb.Command{
		{Kind: &fsmpb.Command_SubmitJob{SubmitJob: &fsmpb.SubmitJob{Job: id[:], Namespace: "ns", Graph: []byte("{}"), Input: Inline("1"), Options: GoldenOptions()}}},
		{Kind: &fsmpb.Command_OpenSession{OpenSession: &fsmpb.OpenSession{
			Namespace: "ns", Worker: "w", Queues: []*fsmpb.QueueSlots{{Queue: "q", Slots: 3}}, TtlMs: 4, Nonce: id[:], Slots: 5, Strict: true,
		}}},
		RateLimited(g, 1000),
		{Kind: &fsmpb.Command_LogTask{LogTask: &fsmpb.LogTask{Session: 9, Tasks: []*fsmpb.TaskLines{{
			Fence: g.Fence.Proto(), Task: g.Task.Proto(), Dropped: 2, Lines: []*fsmpb.LogLine{{TimeMs: 1, Level: -4, Text: "x"}},
		}}}}},
		Prefetch(9, "q", 64),
		kernel.FinishUpgrade(2),
		Connected(9, true),
		{Kind: &fsmpb.Command_SetZones{SetZones: &fsmpb.SetZones{Zones: []*fsmpb.ZoneRules{{Name: "z", Release: "r", Data: []byte("d")}}}}},
		{Kind: &fsmpb.Command_SetSchedule{SetSchedule: &fsmpb.SetSchedule{Namespace: "ns", Name: "n", Cron: "c", Zone: "z", ZoneData: []byte("d"), ZoneRelease: "r"}}},
		{Kind: &fsmpb.Command_SubmitJob{SubmitJob: &fsmpb.SubmitJob{Job: id[:], Namespace: "ns", Graph: []byte("{}"), Input: Inline("1"), Options: GoldenStartIn()}}},
		{Kind: &fsmpb.Command_SubmitJob{SubmitJob: &fsmpb.SubmitJob{Job: id[:], Namespace: "ns", Graph: []byte("{}"), Input: Inline("1"), Options: GoldenByValue()}}},
		Start(id, 5, 6),
		RetryNow(id),
		{Kind: &fsmpb.Command_SetToken{SetToken: &fsmpb.SetToken{Name: "n", Sha256: bytes.Repeat([]byte{7}, 32), Role: 2, ExpiresMs: 3}}},
		{Kind: &fsmpb.Command_DeleteToken{DeleteToken: &fsmpb.DeleteToken{Name: "n"}}},
		{Kind: &fsmpb.Command_SetToken{SetToken: &fsmpb.SetToken{Name: "n", Sha256: bytes.Repeat([]byte{7}, 32), Role: 2, Namespaces: []string{"ns"}, Queues: []string{"q"}}}},
		{Kind: &fsmpb.Command_SetToken{SetToken: &fsmpb.SetToken{Name: "n", Sha256: bytes.Repeat([]byte{7}, 32), Role: 5, Nodes: []byte("r")}}},
		{Kind: &fsmpb.Command_Note{Note: &fsmpb.Note{}}, By: &fsmpb.Deed{Who: "w", Certificate: "c", From: "f", Call: "AddNode", Namespace: "ns", What: "x"}},
		{Kind: &fsmpb.Command_SetNamespace{SetNamespace: &fsmpb.SetNamespace{Name: "ns", Jobs: new(uint64), Bytes: new(uint64), Rate: &fsmpb.Rate{N: 1, PeriodMs: 2}, Slots: new(uint64)}}},
		{Kind: &fsmpb.Command_DeleteNamespace{DeleteNamespace: &fsmpb.DeleteNamespace{Name: "ns"}}},
		{Kind: &fsmpb.Command_SendSignal{SendSignal: &fsmpb.SendSignal{
			Namespace: "ns", Name: "n", Job: id[:], JobKey: "j", Unique: "u", Workflow: "w", Subject: "s", Value: []byte("1"), Key: "k", By: "b",
		}}},
		{Kind: &fsmpb.Command_SubmitJob{SubmitJob: &fsmpb.SubmitJob{Job: id[:], Namespace: "ns", Graph: []byte("{}"), Input: Inline("1"), Options: GoldenUndo()}}},
		{Kind: &fsmpb.Command_SubmitJob{SubmitJob: &fsmpb.SubmitJob{Job: id[:], Namespace: "ns", Graph: []byte("{}"), Input: Inline("1"), Options: GoldenChild()}}},
		{Kind: &fsmpb.Command_CreateLink{CreateLink: &fsmpb.CreateLink{Namespace: "ns", Job: id[:], Name: "yes", Sha256: []byte("sum"), Person: "ann", By: "ci", Asks: "is it?", UntilMs: 5, Answers: []*fsmpb.Choice{{Label: "Yes", Value: []byte(`1`)}}}}},
		{Kind: &fsmpb.Command_UseLink{UseLink: &fsmpb.UseLink{Job: id[:], Sha256: []byte("sum"), Answer: 1}}},
		{Kind: &fsmpb.Command_SetWebhook{SetWebhook: &fsmpb.SetWebhook{Name: sourceName("ns", "s"), Source: &fsmpb.WebhookSource{Signal: "yes", About: "/a"}}}},
		{Kind: &fsmpb.Command_ReceiveWebhook{ReceiveWebhook: &fsmpb.ReceiveWebhook{Namespace: "ns", Source: "s", Delivery: "d", Input: Inline("1"), Bare: true}}},
		{Kind: &fsmpb.Command_PauseJob{PauseJob: &fsmpb.PauseJob{Job: id[:], Before: "s", Reason: "r", Resume: true}}},
		{Kind: &fsmpb.Command_SendSignal{SendSignal: &fsmpb.SendSignal{Namespace: "ns", Name: "yes", Value: []byte(`1`), Start: &fsmpb.SubmitJob{Job: id[:], Namespace: "ns", Graph: []byte("{}"), Input: Inline("1")}}}},
		{Kind: &fsmpb.Command_SubmitJob{SubmitJob: &fsmpb.SubmitJob{Job: id[:], Namespace: "ns", Graph: []byte("{}"), Input: Inline("1"), Options: GoldenItem()}}},
		{Kind: &fsmpb.Command_SetMap{SetMap: &fsmpb.SetMap{Job: id[:], Step: "s", MaxParallel: new(uint32(5)), Tolerate: new(uint64(0))}}},
		{Kind: &fsmpb.Command_OpenSession{OpenSession: &fsmpb.OpenSession{Namespace: "ns", Worker: "w", Version: "v"}}},
		Bind(id, "v"),
		{Kind: &fsmpb.Command_TellJob{TellJob: &fsmpb.TellJob{Session: 1, Fence: &fsmpb.Fence{Index: 2, Pos: 3}, Task: (record.TaskRef{Job: id}).Proto(), Attributes: map[string]string{"a": "b"}, Show: "s", Value: []byte("1")}}},
		ChangeInput(id, "s", "1"),
		{Kind: &fsmpb.Command_SubmitJob{SubmitJob: &fsmpb.SubmitJob{Job: id[:], Namespace: "ns", Graph: []byte("{}"), Input: Inline("1"), Options: GoldenFork()}}},
		{Kind: &fsmpb.Command_CompleteItems{CompleteItems: &fsmpb.CompleteItems{Session: 1, Fence: &fsmpb.Fence{Index: 2, Pos: 3}, Task: (record.TaskRef{Job: id}).Proto(), Results: [][]byte{[]byte("1"), []byte("2")}}}},
		{Kind: &fsmpb.Command_HashState{HashState: &fsmpb.HashState{From: []byte("k"), MaxBytes: 5}}},
		{Kind: &fsmpb.Command_SetNodeRemoved{SetNodeRemoved: &fsmpb.SetNodeRemoved{Node: "n", Removed: true}}},
		{Kind: &fsmpb.Command_Announce{Announce: &fsmpb.Announce{Session: 1, Isolate: true, Scoped: true, Defaults: []*fsmpb.TaskDefaults{{Task: "t", Options: []byte("{}")}}}}},
		{Kind: &fsmpb.Command_OpenSession{OpenSession: &fsmpb.OpenSession{Namespace: "ns", Worker: "w", Announce: &fsmpb.Announce{Isolate: true}}}},
		{Kind: &fsmpb.Command_FailTask{FailTask: &fsmpb.FailTask{Session: 1, Stuck: true}}},
		{Kind: &fsmpb.Command_SubmitJob{SubmitJob: &fsmpb.SubmitJob{Job: id[:], Namespace: "ns", Graph: []byte("{}"), Input: Inline("1"), Options: GoldenVersion5()}}},
	}
}

func GoldenFork() []byte {
	id := JobID("golden")
	raw, err := proto.Marshal(&fsmpb.JobOptions{Version: "v", Attributes: map[string]string{"a": "b"}, ForkOf: id[:], ForkStep: "s", ForkTakes: true})
	record.Must(err)
	return raw
}

func GoldenChild() []byte {
	id := JobID("golden")
	raw, err := proto.Marshal(&fsmpb.JobOptions{Parent: id[:], ParentStep: 3})
	record.Must(err)
	return raw
}

func GoldenItem() []byte {
	id := JobID("golden")
	raw, err := proto.Marshal(&fsmpb.JobOptions{Parent: id[:], ParentStep: 3, ParentItem: 4, Depth: 5})
	record.Must(err)
	return raw
}

// GoldenVersion5 has the job options that came with cluster version 5.
func GoldenVersion5() []byte {
	id := JobID("golden")
	raw, err := proto.Marshal(&fsmpb.JobOptions{NoDefaults: []string{"queue"}, OtherBatches: [][]byte{id[:]}})
	record.Must(err)
	return raw
}

func GoldenUndo() []byte {
	id := JobID("golden")
	raw, err := proto.Marshal(&fsmpb.JobOptions{UndoOf: id[:]})
	record.Must(err)
	return raw
}

func GoldenByValue() []byte {
	raw, err := proto.Marshal(&fsmpb.JobOptions{Unique: &fsmpb.Unique{Key: "k", Derived: true, ByValue: "v"}})
	record.Must(err)
	return raw
}

func GoldenStartIn() []byte {
	raw, err := proto.Marshal(&fsmpb.JobOptions{StartInMs: 9})
	record.Must(err)
	return raw
}

func goldenRedrive(id record.JobID) *fsmpb.StartRedrive {
	return &fsmpb.StartRedrive{Id: id[:], Namespace: "ns", Jobs: 3, PeriodMs: 1000, Discard: true, Reason: "r", Filter: &fsmpb.DeadFilter{
		Workflow: "w", Queue: "q", ErrorType: "e", Fingerprint: 4, SinceMs: 5, UntilMs: 6,
	}}
}
