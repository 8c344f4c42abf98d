package link

import (
	"context"
	"log/slog"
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
