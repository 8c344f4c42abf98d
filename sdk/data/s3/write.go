package s3

import (
	"bytes"
	"context"
	"crypto/md5"
	"crypto/rand"
	"encoding/base64"
	"errors"
	"fmt"
	"math"
	"os"
	"strconv"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/service/s3"
	"github.com/aws/aws-sdk-go-v2/service/s3/types"

	"github.com/fanfold/fanfold/sdk/data"
	blobs "github.com/fanfold/fanfold/sdk/data/internal/store"
)

const (
	// partSize is the default size of the first parts of a multipart upload.
	partSize = 8 << 20
	// partSizeVariable replaces partSize, in MiB within S3's limits.
	partSizeVariable       = "FANFOLD_S3_PART_MIB"
	minPartMiB, maxPartMiB = 5, 5 << 10
	// Cloudflare R2 accepts only parts of equal size, and S3 only 10,000 parts. So the first
	// equalParts have one size, which then doubles every partsPerSize parts.
	equalParts, partsPerSize = 5000, 500
)

// configuredPartSize returns the size of the first parts.
func configuredPartSize() (int64, error) {
	text := os.Getenv(partSizeVariable)
	if text == "" {
		return partSize, nil
	}
	mib, err := strconv.ParseInt(text, 10, 64)
	if err != nil || mib < minPartMiB || mib > maxPartMiB {
		return 0, fmt.Errorf("%s is %q, and must be a number from %d to %d", partSizeVariable, text, minPartMiB, maxPartMiB)
	}
	return mib << 20, nil
}

// nextPartSize returns the size of the part that follows the given number of parts.
func (s *store) nextPartSize(sent int) int {
	size := s.partSize
	if sent >= equalParts {
		size <<= 1 + (sent-equalParts)/partsPerSize
	}
	return int(min(size, maxPartMiB<<20, math.MaxInt))
}

// tokenKey names the metadata by which a writer recognizes the object of its multipart upload.
const tokenKey = "fanfold-upload"

var errNoETag = fmt.Errorf("%w: it does not confirm the upload with an ETag", errNotS3)

func (s *store) Create(ctx context.Context, name string) (data.Writer, error) {
	return &writer{ctx: ctx, store: s, key: s.prefix + name}, nil
}

type writer struct {
	ctx    context.Context
	store  *store
	key    string
	buf    []byte
	upload *string // nil while everything is in buf
	token  string
	parts  []string // their ETags
	// err is the error of a failed part. It prevents Commit.
	err  error
	done bool
}

func (w *writer) Write(b []byte) (n int, _ error) {
	for n < len(b) && w.err == nil {
		size := w.store.nextPartSize(len(w.parts))
		take := min(size-len(w.buf), len(b)-n)
		w.buf, n = append(w.buf, b[n:n+take]...), n+take
		if len(w.buf) == size {
			w.err = w.sendPart()
		}
	}
	return n, w.err
}

func (w *writer) checksum() *string {
	sum := md5.Sum(w.buf)
	return aws.String(base64.StdEncoding.EncodeToString(sum[:]))
}

func (w *writer) do(request func(*s3.Client, option) error) error {
	return w.store.do(w.ctx, "write", w.key, request)
}

func (w *writer) begin(c *s3.Client, options option) error {
	w.token = rand.Text()
	out, err := c.CreateMultipartUpload(w.ctx, &s3.CreateMultipartUploadInput{
		Bucket: &w.store.bucket, Key: &w.key, Metadata: map[string]string{tokenKey: w.token},
	}, options)
	if err != nil {
		return err
	} else if aws.ToString(out.UploadId) == "" {
		return fmt.Errorf("%w: it has no upload ID", errNotS3)
	}
	w.upload = out.UploadId
	return nil
}

func (w *writer) sendPart() error {
	if w.upload == nil {
		if err := w.do(w.begin); err != nil {
			return err
		}
	}
	number, sum := aws.Int32(int32(len(w.parts)+1)), w.checksum()
	return w.do(func(c *s3.Client, options option) error {
		out, err := c.UploadPart(w.ctx, &s3.UploadPartInput{
			Bucket: &w.store.bucket, Key: &w.key, UploadId: w.upload, PartNumber: number,
			Body: bytes.NewReader(w.buf), ContentMD5: sum,
		}, options)
		if err != nil {
			return err
		} else if bareETag(out.ETag) == "" {
			return errNoETag
		}
		w.parts = append(w.parts, *out.ETag)
		w.buf = w.buf[:0]
		return nil
	})
}

// Commit ignores its argument: an object that S3 has acknowledged is durable.
func (w *writer) Commit(bool) error {
	if w.err == nil && w.upload != nil && len(w.buf) > 0 {
		w.err = w.sendPart()
	}
	if w.err != nil {
		return w.err
	}
	request := w.complete
	if w.upload == nil {
		request = w.put
	}
	err := w.do(request)
	// If an earlier attempt succeeded but its response was lost, the upload no longer exists.
	if failed, ok := errors.AsType[*requestError](err); ok && failed.code == "NoSuchUpload" && w.completed() {
		err = nil
	}
	w.done = err == nil
	return err
}

func (w *writer) put(c *s3.Client, options option) error {
	out, err := c.PutObject(w.ctx, &s3.PutObjectInput{
		Bucket: &w.store.bucket, Key: &w.key, Body: bytes.NewReader(w.buf), ContentMD5: w.checksum(),
	}, options)
	if err != nil {
		return err
	}
	if bareETag(out.ETag) == "" {
		return errNoETag
	}
	return nil
}

func (w *writer) complete(c *s3.Client, options option) error {
	parts := make([]types.CompletedPart, len(w.parts))
	for i := range parts {
		parts[i] = types.CompletedPart{PartNumber: aws.Int32(int32(i + 1)), ETag: &w.parts[i]}
	}
	out, err := c.CompleteMultipartUpload(w.ctx, &s3.CompleteMultipartUploadInput{
		Bucket: &w.store.bucket, Key: &w.key, UploadId: w.upload,
		MultipartUpload: &types.CompletedMultipartUpload{Parts: parts},
	}, options)
	if err != nil {
		return err
	}
	// S3 sends the status 200 before it knows the outcome, so check the body.
	if out.ETag == nil && out.Key == nil {
		return errors.New("the response does not confirm that the upload is complete")
	}
	return nil
}

// completed reports whether the object in the bucket is the one from this writer's upload.
func (w *writer) completed() (ours bool) {
	err := w.do(func(c *s3.Client, options option) error {
		out, err := c.HeadObject(w.ctx, &s3.HeadObjectInput{Bucket: &w.store.bucket, Key: &w.key}, options)
		ours = err == nil && out.Metadata[tokenKey] == w.token
		return err
	})
	return ours && err == nil
}

// Abort frees the uploaded parts, even after the task's context has ended.
func (w *writer) Abort() {
	if w.done || w.upload == nil {
		return
	}
	w.done = true
	// If this fails, the bucket's lifecycle rule aborts the upload later.
	s, key, id := w.store, w.key, *w.upload
	if blobs.CleanUpIfReleased(w.ctx, func(ctx context.Context) { _ = s.abort(ctx, key, id) }) {
		return
	}
	ctx, cancel := context.WithTimeout(context.WithoutCancel(w.ctx), 10*time.Second)
	defer cancel()
	hasty := *s
	hasty.FailFast()
	_ = hasty.abort(ctx, key, id)
}
