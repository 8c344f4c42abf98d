package s3

import (
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"net/http"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/service/s3"

	blobs "github.com/fanfold/fanfold/sdk/data/internal/store"
)

// An export stages its parts as multipart uploads, which its last task completes.

var _ blobs.Stager = (*store)(nil)

// writerOf returns the writer that continues an upload.
func (s *store) writerOf(ctx context.Context, upload blobs.Upload) *writer {
	return &writer{ctx: ctx, store: s, key: s.prefix + upload.Name, upload: &upload.ID, parts: upload.Chunks}
}

func hasStatus(err error, status int) bool {
	failed, ok := errors.AsType[*requestError](err)
	return ok && failed.status == status
}

// BeginUpload starts a multipart upload.
func (s *store) BeginUpload(ctx context.Context, name string) (blobs.Upload, error) {
	w := &writer{ctx: ctx, store: s, key: s.prefix + name}
	err := w.do(w.begin)
	if hasStatus(err, http.StatusNotImplemented) || hasStatus(err, http.StatusMethodNotAllowed) {
		err = fmt.Errorf("%w: %w", errors.ErrUnsupported, err)
	}
	return blobs.Upload{Name: name, ID: aws.ToString(w.upload)}, err
}

// SendUpload sends all parts of a multipart upload.
func (s *store) SendUpload(ctx context.Context, upload *blobs.Upload, write func(io.Writer) error) error {
	w := s.writerOf(ctx, *upload)
	if err := write(w); err != nil {
		return err
	}
	isEmpty := len(w.buf) == 0 && len(w.parts) == 0
	if len(w.buf) > 0 || isEmpty { // an upload needs a part
		w.err = w.sendPart()
	}
	if isEmpty && hasStatus(w.err, http.StatusBadRequest) { // some servers accept no empty part
		return fmt.Errorf("%w: %w", errors.ErrUnsupported, w.err)
	}
	upload.Chunks = w.parts
	return w.err
}

// CheckUpload asks for the first part of a multipart upload.
func (s *store) CheckUpload(ctx context.Context, upload blobs.Upload) error {
	key := s.prefix + upload.Name
	in := &s3.ListPartsInput{Bucket: &s.bucket, Key: &key, UploadId: &upload.ID, MaxParts: aws.Int32(1)}
	var listed *s3.ListPartsOutput
	err := s.do(ctx, "list the parts of", key, func(c *s3.Client, options option) (err error) {
		listed, err = c.ListParts(ctx, in, options)
		return err
	})
	if err == nil && len(listed.Parts) == 0 { // that is how SeaweedFS answers for an upload that has ended
		return fmt.Errorf("the upload of s3://%s/%s has no parts: %w", s.bucket, key, fs.ErrNotExist)
	}
	return err
}

// CompleteUpload completes a multipart upload.
func (s *store) CompleteUpload(ctx context.Context, upload blobs.Upload) error {
	w := s.writerOf(ctx, upload)
	return w.do(w.complete)
}

// AbortUpload aborts a multipart upload.
func (s *store) AbortUpload(ctx context.Context, upload blobs.Upload) error {
	return s.abort(ctx, s.prefix+upload.Name, upload.ID)
}

func (s *store) abort(ctx context.Context, key, id string) error {
	in := &s3.AbortMultipartUploadInput{Bucket: &s.bucket, Key: &key, UploadId: &id}
	err := s.do(ctx, "abort", key, func(c *s3.Client, options option) error {
		_, err := c.AbortMultipartUpload(ctx, in, options)
		return err
	})
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	return err
}
