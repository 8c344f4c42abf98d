package recipes

import (
	"context"
	"time"

	"github.com/fanfold/fanfold/sdk"
	"github.com/fanfold/fanfold/sdk/durable"
)

// File is a file on one host. Queue is a queue that only that host's worker serves.
type File struct{ Queue, Path string }

// The tasks of a conversion.
var (
	Download = sdk.Declare[string, File]("download")
	Encode   = sdk.Declare[File, string]("encode")
)

// Convert encodes a file on the host that has downloaded it, and starts over if that host is gone.
var Convert = durable.Define("convert", func(ctx context.Context, url string) (out string, err error) {
	for range 3 {
		var file File
		if file, err = durable.Call(ctx, Download, url); err != nil {
			break
		}
		if out, err = durable.Call(ctx, Encode, file, sdk.Queue(file.Queue), sdk.JobTimeout(10*time.Minute)); err == nil {
			break
		}
	}
	return out, err
})
