package link

import (
	"context"
	"reflect"
	"time"

	apiv1 "github.com/fanfold/fanfold/sdk/api/v1"
	"github.com/fanfold/fanfold/sdk/internal/replay"
)

// Functions is what durable functions need from package sdk. Every context is that of a handler,
// and every parameter of type any is a value of the application.
type Functions[Registrable, Callee, SubmitOption, AnyOption any] interface {
	// Define turns a new *sdk.Task into a durable function. It records the application's source
	// line, so it must be called by the function that the application has called.
	Define(task Registrable, strict bool)
	// CheckUnit warns about a duration that looks like a number without its unit. It has the same
	// rule for its caller.
	CheckUnit(operation string, d time.Duration)
	// ForDryRun returns the durable functions that a worker would run if it registered the units,
	// by name. They have no cluster, and are for a replay.DryRun.
	ForDryRun(units []Registrable) (map[string]Function, error)

	// EncodeValue encodes a value of the type t that the running job will hold. what names the
	// value in an error.
	EncodeValue(ctx context.Context, what string, t reflect.Type, v any) ([]byte, error)
	// DecodeValue is the inverse of EncodeValue. into is a pointer.
	DecodeValue(ctx context.Context, what string, doc []byte, into any) error
	// EncodeInput is EncodeValue for a value that a replay compares.
	EncodeInput(ctx context.Context, t reflect.Type, v any) (*replay.Input, error)

	// StepOptions converts the options of a step, and rejects those that a step does not take.
	StepOptions(opts []AnyOption) (replay.StepOptions, error)
	// DescribeCall returns the record of a call or compensation without its value, and its input.
	DescribeCall(
		ctx context.Context, unit Registrable, in any, opts []SubmitOption,
	) (*apiv1.JournalRecord, *replay.Input, error)

	// Address describes the job that a callee leads to. It also returns the input of a job that
	// the signal would start, from which a key may be derived.
	Address(ctx context.Context, to Callee, signal string) (string, *replay.Input, error)
	// JobOptions encodes the options of the job that a callee from sdk.OrStart would start.
	JobOptions(to Callee) []byte
	// Send sends a signal or request from a step, and returns the ID of a request. If q has no
	// name, to is a submission, and the ID is that of its job. It waits at a limit for at most
	// timeout, unless that is 0.
	Send(ctx context.Context, to Callee, q *apiv1.SendSignalRequest, timeout time.Duration) (id string, err error)
	// LinkToQuestion creates a link for a question of the running function, and returns its URL. link
	// is an *sdk.Link[any], and typ a nil pointer to the type of its answers.
	LinkToQuestion(ctx context.Context, name string, question *apiv1.QuestionRef, typ, link any) (string, error)
	// IsPermanent reports whether an error wraps one from sdk.Permanent.
	IsPermanent(err error) bool
	// HasExternal reports whether values of a type can hold an sdk.External.
	HasExternal(t reflect.Type) bool
	// Refusal returns the *sdk.APIError for a recorded rejection of Send.
	Refusal(code, message string) error
}

// Function runs one attempt of a durable function.
type Function func(ctx context.Context, task *apiv1.Assignment) replay.Outcome
