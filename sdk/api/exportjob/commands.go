package exportjob

import (
	"context"
	"errors"
	"strings"

	"golang.org/x/text/transform"

	"github.com/fanfold/fanfold/sdk/data"
	"github.com/fanfold/fanfold/sdk/internal/private"
)

// The commands also treat stores and text as the tasks of sdk/data do.
var internals = private.StaticOf[data.Stage]()

// Releasable calls run in a task. If run fails to use a store, it returns an error with which
// the task starts again, preferably on another worker, without using up an attempt.
func Releasable(ctx context.Context, run func(context.Context) error) error {
	return internals.Releasable(ctx, run)
}

// Decoder returns the decoder for a value of --encoding. For "" and UTF-8, it changes nothing.
func Decoder(name string) (transform.Transformer, error) {
	decoder, err := internals.Decoder(name)
	if err != nil {
		return nil, errors.New(strings.ReplaceAll(err.Error(), "ReadOptions.Encoding", "--encoding"))
	}
	return decoder, nil
}
