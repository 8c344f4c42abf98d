// Package jobdetail defines the reads that the dashboard's job page makes besides the public API.
//
// Through the API, the times of a job's steps would take a call for each step, and finding its
// children would scan all jobs. A page repeats both every second, so the node's API server also
// implements Reader, in process only.
package jobdetail

import (
	"context"
	"io"

	"google.golang.org/protobuf/proto"

	apiv1 "github.com/fanfold/fanfold/sdk/api/v1"
)

// Reader reads from the responding node's own state, with the caller's permissions.
type Reader interface {
	// TraceJob reads a job and the history of its steps from one snapshot.
	TraceJob(ctx context.Context, namespace, id string) (*Trace, error)
	// CopyStepValue writes a JSON document to w. It stops at the first error of w.
	CopyStepValue(ctx context.Context, of Value, w io.Writer) error
}

// Adviser tells the dashboard's forms what to offer and what to ask.
type Adviser interface {
	// Permits reports whether the caller's role may make requests of this type.
	Permits(ctx context.Context, request proto.Message) bool
	// ChangeQuestions returns what a change of an input would have to answer.
	ChangeQuestions(ctx context.Context, q *apiv1.ChangeInputRequest) ([]*apiv1.Question, error)
}

// Trace is a job with the history of its steps.
type Trace struct {
	Job   *apiv1.JobStatus
	Steps []Step // in the order of Job.Steps
	// InputChanged says that inputs may differ from what earlier attempts received.
	InputChanged bool
	// Partition and TickMS are the fairness key and the scheduled time that the job passes on. Those
	// of Job may instead come from a step, or be absent because the job has only inherited them.
	Partition string
	TickMS    int64
}

// Step says when a step ran, and which child jobs it started.
type Step struct {
	Attempts         []*apiv1.Attempt // of a step with one task
	BeganMS, EndedMS int64            // 0 if unknown
	Sampled          bool             // the step has too many items to read, so EndedMS is unknown
	Children         []string         // IDs by item; if there are many, failed and unfinished ones are preferred
	ChildCount       uint64           // children that the step has started
}

// Value names the input or the result of a step, or of one of its items.
type Value struct {
	Namespace, Job, Step string
	Shard                *uint64 // a map item or fold node; nil for the step as a whole
	Result               bool
}
