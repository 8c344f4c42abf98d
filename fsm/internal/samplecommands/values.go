package samplecommands

import (
	"bytes"
	"crypto/sha256"

	"google.golang.org/protobuf/proto"

	"github.com/fanfold/fanfold/fsm/fsmpb"
	"github.com/fanfold/fanfold/fsm/internal/record"
)

// Field values that several rows share. Their encoding is in the golden file, so they must not
// change.
var (
	idHash    = sha256.Sum256([]byte("golden"))
	id        = idHash[:16:16] // of any job, batch, blob or cluster
	digest    = bytes.Repeat([]byte{7}, 32)
	emptyJSON = []byte("{}")
	one       = &fsmpb.Value{Inline: []byte("1")}
	blob      = &fsmpb.Value{Blob: &fsmpb.Blob{Id: id, Size: 1 << 20, Sha256: digest}}

	fence     = record.Fence{Index: 300, Pos: 7}.Proto()
	task      = record.TaskRef{Job: record.JobID(id), Step: 3, Shard: 1 << 48}.Proto()
	firstTask = record.TaskRef{Job: record.JobID(id)}.Proto()

	source   = &fsmpb.WebhookName{Namespace: "ns", Kind: &fsmpb.WebhookName_Source{Source: "s"}}
	endpoint = &fsmpb.WebhookName{Namespace: "ns", Kind: &fsmpb.WebhookName_Endpoint{Endpoint: "e"}}
	delivery = record.DeliveryRef{Endpoint: 1, Seq: 2}.Proto()

	limit = &fsmpb.Limit{
		Namespace: "ns", Scope: fsmpb.LimitScope_LIMIT_SCOPE_TASK, Name: "t", PerPartition: true,
		Kind: fsmpb.LimitKind_LIMIT_KIND_RATE, N: 5, PeriodMs: 1000, Burst: 2,
	}
)

// The job options of the SubmitJob rows. Together they set every field of JobOptions.
var (
	BaseOptions = &fsmpb.JobOptions{
		Partition: "p", Priority: 2, StartByMs: 3, StartWithinMs: 4, TimeoutMs: 5, Batch: id,
		Unique: &fsmpb.Unique{Key: "k", Derived: true, Mode: fsmpb.Unique_DEBOUNCE, Scope: fsmpb.Unique_UNTIL_START,
			OnConflict: fsmpb.Unique_REJECT, PeriodMs: 6, MaxMs: 7},
		Schedule: "s", TickMs: 8, ScheduleId: id, Headers: map[string]string{"a": "b", "c": "d"},
	}
	ForkOptions = &fsmpb.JobOptions{
		Version: "v", Attributes: map[string]string{"a": "b"}, ForkOf: id, ForkStep: "s", ForkTakes: true,
	}
	ChildOptions    = &fsmpb.JobOptions{Parent: id, ParentStep: 3}
	ItemOptions     = &fsmpb.JobOptions{Parent: id, ParentStep: 3, ParentItem: 4, Depth: 5}
	Version5Options = &fsmpb.JobOptions{NoDefaults: []string{"queue"}, OtherBatches: [][]byte{id}}
	FamilyOptions   = &fsmpb.JobOptions{TopKey: id, TopSchedule: id}
	UndoOptions     = &fsmpb.JobOptions{UndoOf: id}
	ByValueOptions  = &fsmpb.JobOptions{Unique: &fsmpb.Unique{Key: "k", Derived: true, ByValue: "v"}}
	StartInOptions  = &fsmpb.JobOptions{StartInMs: 9}
)

// Encode returns job options as SubmitJob carries them.
func Encode(o *fsmpb.JobOptions) []byte {
	raw, err := proto.MarshalOptions{Deterministic: true}.Marshal(o)
	record.Must(err)
	return raw
}

func submitWith(o *fsmpb.JobOptions) *fsmpb.SubmitJob {
	return &fsmpb.SubmitJob{Job: id, Namespace: "ns", Graph: emptyJSON, Input: one, Options: Encode(o)}
}
