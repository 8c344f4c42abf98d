package link

import (
	"context"
	"log/slog"
	"maps"
	"reflect"
	"time"

	"github.com/fanfold/fanfold/sdk/internal/dbcommit"
)

// Data is what package sdk needs from package data, if the program imports it. input and result
// are values of the application.
type Data[Client any] interface {
	// SummarizeInputs describes the local files that a job's input names, or returns "".
	SummarizeInputs(ctx context.Context, input any) string
	// ExampleOf returns an example input for a type of package data, or "".
	ExampleOf(t reflect.Type) string
	// CheckResult logs the warnings about a job that a client has awaited. result points to its
	// result, and hasData reports that its input or result can hold a source or a table.
	CheckResult(ctx context.Context, c Client, log *slog.Logger, job string, result any, hasData bool)
}

// Attempts gives packages data, outbox and sdktest access to the attempt that runs them.
type Attempts interface {
	// InTask reports whether a context is that of a task.
	InTask(ctx context.Context) bool
	// Exclusive reports whether a worker stops the attempt when it cannot renew its lease.
	Exclusive(ctx context.Context) bool
	// AtMostOnce reports whether the attempt's task must never run again.
	AtMostOnce(ctx context.Context) bool
	// Drain does to the attempt what its worker's shutdown would. It reports whether that has
	// canceled the attempt, which it has not if the task is at-most-once, or if the attempt has
	// ended or was canceled before.
	Drain(ctx context.Context) bool
	// MayRelease reports whether a context is that of a task which an [UnreachableError] releases.
	// For any other task, that error would count as an attempt.
	MayRelease(ctx context.Context) bool
	// InputSummary returns the result of Data.SummarizeInputs for the running task's job.
	InputSummary(ctx context.Context) string
	// IsPermanent reports whether an error wraps one from sdk.Permanent.
	IsPermanent(err error) bool
	// LocatePanic names the record at which a task is panicking, for the error that its worker
	// reports.
	LocatePanic(ctx context.Context, place string)

	// Committer describes the task or step that is about to run a database transaction. The error is
	// permanent if ctx has no idempotency key of its own. It may contact the cluster.
	Committer(ctx context.Context) (dbcommit.Task, error)
	// KnowsJob reports whether a job exists. It asks with the worker's token, which always may.
	KnowsJob(ctx context.Context, id string) (bool, error)
	// Seal applies the worker's codec to a document.
	Seal(ctx context.Context, doc []byte) ([]byte, error)
	// HasExternal reports whether values of a type can hold an sdk.External.
	HasExternal(t reflect.Type) bool
}

// SummaryHeader carries the result of SummarizeInputs to the workers.
const SummaryHeader = "fanfold-inputs"

// OwnHeaders returns the headers that the application has set.
func OwnHeaders(headers map[string]string) map[string]string {
	if headers[SummaryHeader] == "" {
		return headers
	} else if len(headers) == 1 {
		return nil
	}
	headers = maps.Clone(headers)
	delete(headers, SummaryHeader)
	return headers
}

// UnreachableError ends an attempt whose worker cannot reach a service. The task starts again,
// preferably elsewhere. See Attempts.MayRelease.
type UnreachableError struct {
	Err    error
	Waited time.Duration
}

func (e *UnreachableError) Error() string { return e.Err.Error() }
func (e *UnreachableError) Unwrap() error { return e.Err }

// Postponed reports that the attempt does not count as a failure. Package otel asks for it.
func (e *UnreachableError) Postponed() bool { return true }
