package store

import (
	"context"
	"io"
)

// Upload is a file that a Stager has begun to store. It is invisible until it is completed.
type Upload struct {
	Name string `json:"name"`
	ID   string `json:"id"`
	// Chunks identifies the pieces of the content that have been sent.
	Chunks []string `json:"chunks,omitempty"`
}

// Stager is a Store in which one process can publish or discard what another has uploaded.
type Stager interface {
	Store
	// BeginUpload and SendUpload fail with errors.ErrUnsupported if the server cannot stage the file.
	BeginUpload(ctx context.Context, name string) (Upload, error)
	// SendUpload stores what write produces as the whole content, and sets upload.Chunks.
	SendUpload(ctx context.Context, upload *Upload, write func(io.Writer) error) error
	// CheckUpload fails with fs.ErrNotExist if the upload has been completed or aborted.
	CheckUpload(ctx context.Context, upload Upload) error
	// CompleteUpload publishes the file. It fails like CheckUpload.
	CompleteUpload(ctx context.Context, upload Upload) error
	// AbortUpload makes CompleteUpload fail, even if its request is already on its way. An upload
	// that has ended is not an error.
	AbortUpload(ctx context.Context, upload Upload) error
}
