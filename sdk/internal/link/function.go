package link

import (
	"context"
	"reflect"

	apiv1 "github.com/fanfold/fanfold/sdk/api/v1"
	"github.com/fanfold/fanfold/sdk/internal/replay"
)

// What package durable needs from package sdk.
var (
	// MakeFunction turns a new *sdk.Task into a durable function. It is called by the function that
	// the application has called.
	MakeFunction func(task any)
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
)
