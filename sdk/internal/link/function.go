package link

import (
	"context"
	"reflect"
	"time"

	apiv1 "github.com/fanfold/fanfold/sdk/api/v1"
	"github.com/fanfold/fanfold/sdk/internal/replay"
)

// What package durable needs from package sdk.
var (
	// MakeFunction turns a new *sdk.Task into a durable function. It is called by the function that
	// the application has called.
	MakeFunction func(task any, strict bool)
	// DescribeCall returns the record of a call or compensation without its value, and its input.
	// unit is an sdk.Unit and opts a []sdk.SubmitOption.
	DescribeCall func(ctx context.Context, unit, in, opts any) (*apiv1.JournalRecord, *replay.Input, error)
	// EncodeValue encodes a value of the type t that the job of a handler's context will hold. what
	// names the value in an error.
	EncodeValue func(ctx context.Context, what string, t reflect.Type, v any) ([]byte, error)
	// DecodeValue is its inverse. into is a pointer.
	DecodeValue func(ctx context.Context, what string, doc []byte, into any) error
	// InputType returns the input type of the task that a handler's context runs.
	InputType func(ctx context.Context) reflect.Type
	// EncodeInput is EncodeValue for a value that a replay compares.
	EncodeInput func(ctx context.Context, t reflect.Type, v any) (*replay.Input, error)
	// StepOptions converts a []sdk.AnyOption.
	StepOptions func(opts any) (replay.StepOptions, error)
	// Address describes the job that an sdk.Callee leads to. It also returns the input of a job that
	// the signal would start, from which a key may be derived.
	Address func(ctx context.Context, to any, signal string) (string, *replay.Input, error)
	// Send sends a signal or request to an sdk.Callee from a step, and returns the ID of a request.
	// If q has no name, to is a submission, and the ID is that of its job. It waits at a limit for
	// at most timeout, unless that is 0.
	Send func(ctx context.Context, to any, q *apiv1.SendSignalRequest, timeout time.Duration) (id string, err error)
	// ReadReceipt returns the document of apiv1.JournalRef.receipt for the running step.
	ReadReceipt func(ctx context.Context) ([]byte, error)
	// JobOptions encodes the options of the job that an sdk.Callee from sdk.OrStart would start.
	JobOptions func(to any) []byte
	// Refusal returns the *sdk.APIError for a code.
	Refusal func(code, message string) error
	// ReadValue downloads a value with an *sdk.Client, and Unseal reverses that client's codec.
	ReadValue func(ctx context.Context, client any, q *apiv1.ReadValueRequest) ([]byte, error)
	Unseal    func(client any, doc []byte) ([]byte, error)
	// Functions returns the durable functions that a worker would run if it registered a
	// []sdk.Registrable, by name. They have no cluster, and are for a replay.DryRun.
	Functions func(units any) (map[string]Function, error)
)

// Function runs one attempt of a durable function.
type Function func(ctx context.Context, task *apiv1.Assignment) replay.Outcome
