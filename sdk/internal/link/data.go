package link

import (
	"context"
	"log/slog"
	"maps"
	"reflect"
)

// Package data sets these, if the program imports it.
var (
	// SummarizeInputs describes the local files that a job's input names, or returns "".
	SummarizeInputs func(ctx context.Context, input any) string
	// ExampleOf returns an example input for a type of that package, or "".
	ExampleOf func(reflect.Type) string
	// CheckResult logs the warnings about a job that an *sdk.Client has awaited. result points to its
	// result, and hasData reports that its input or result can hold a source or a table.
	CheckResult func(ctx context.Context, client any, log *slog.Logger, job string, result any, hasData bool)
)

// Package sdk sets these.
var (
	// InputSummary returns the result of SummarizeInputs for the running task's job.
	InputSummary func(ctx context.Context) string
	// InTask reports whether a context is that of a task.
	InTask func(ctx context.Context) bool
	// IsPermanent reports whether an error wraps one from sdk.Permanent.
	IsPermanent func(err error) bool
	// LocatePanic names the record at which a task is panicking, for the error that its worker reports.
	LocatePanic func(ctx context.Context, place string)
)

// The errors of a misconfigured data store contain one of these texts. Await logs such an error at
// once, because the retries take minutes.
const (
	StoreAdvice       = "set FANFOLD_DATA, for all workers,"
	CredentialsAdvice = "check the AWS credentials and settings"
)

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
