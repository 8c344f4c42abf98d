package link

import (
	"context"
	"log/slog"
	"maps"
	"reflect"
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

// Attempts gives the tasks of package data access to the attempt that runs them.
type Attempts interface {
	// InTask reports whether a context is that of a task.
	InTask(ctx context.Context) bool
	// Exclusive reports whether a worker stops the attempt when it cannot renew its lease.
	Exclusive(ctx context.Context) bool
	// InputSummary returns the result of Data.SummarizeInputs for the running task's job.
	InputSummary(ctx context.Context) string
	// IsPermanent reports whether an error wraps one from sdk.Permanent.
	IsPermanent(err error) bool
	// LocatePanic names the record at which a task is panicking, for the error that its worker
	// reports.
	LocatePanic(ctx context.Context, place string)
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
