package s3

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"strconv"
	"strings"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/service/s3"

	"github.com/fanfold/fanfold/sdk/data"
)

func (s *store) Read(ctx context.Context, name string, from, n int64) (io.ReadCloser, error) {
	return s.ReadIfMatch(ctx, name, "", from, n)
}

func (s *store) ReadIfMatch(ctx context.Context, name, etag string, from, n int64) (io.ReadCloser, error) {
	if n == 0 {
		return http.NoBody, nil
	}
	r := &reader{ctx: ctx, store: s, key: s.prefix + name, etag: etag, at: from, end: from + n}
	r.breaks = retries{store: s}
	if n < 0 {
		r.end = -1
	}
	if err := r.open(); err != nil {
		return nil, err
	}
	return r, nil
}

// reader streams an object, and resumes with the same version of it when the stream breaks.
type reader struct {
	ctx       context.Context
	store     *store
	key, etag string
	at, end   int64 // end is -1 while the object's size is not known
	body      io.ReadCloser
	// resumed is set if the stream has broken since data was last read, and breaks has its further
	// failures.
	resumed bool
	breaks  retries
	err     error
}

func (r *reader) open() error {
	in := &s3.GetObjectInput{Bucket: &r.store.bucket, Key: &r.key}
	if r.end >= 0 {
		in.Range = aws.String(fmt.Sprintf("bytes=%d-%d", r.at, r.end-1))
	} else if r.at > 0 {
		in.Range = aws.String(fmt.Sprintf("bytes=%d-", r.at))
	}
	if r.etag != "" {
		in.IfMatch = aws.String(`"` + r.etag + `"`)
	}
	var out *s3.GetObjectOutput
	r.body = http.NoBody
	err := r.store.do(r.ctx, "read", r.key, func(c *s3.Client, options option) (err error) {
		out, err = c.GetObject(r.ctx, in, options)
		return err
	})
	if failed, ok := errors.AsType[*requestError](err); ok && failed.status == http.StatusRequestedRangeNotSatisfiable {
		r.end = r.at // like a file, an object has nothing past its end
		return nil
	} else if err != nil {
		return err
	}
	switch etag := bareETag(out.ETag); {
	case r.etag != "" && etag != "" && etag != r.etag: // the server ignores If-Match
		err = data.ErrChanged
	case r.at > 0 && !strings.HasPrefix(aws.ToString(out.ContentRange), "bytes "+strconv.FormatInt(r.at, 10)+"-"):
		err = errors.New("the server does not support range requests")
	case etag != "":
		r.etag = etag
	}
	if err != nil {
		_ = out.Body.Close()
		return r.describe(err)
	}
	r.body = out.Body
	if size := out.ContentLength; size != nil && *size >= 0 && (r.end < 0 || r.at+*size < r.end) {
		r.end = r.at + *size
	}
	return nil
}

func (r *reader) describe(err error) error {
	return fmt.Errorf("read s3://%s/%s: %w", r.store.bucket, r.key, err)
}

func (r *reader) Read(b []byte) (int, error) {
	for r.err == nil && len(b) > 0 {
		if r.end >= 0 {
			b = b[:min(int64(len(b)), r.end-r.at)]
			if len(b) == 0 {
				r.err = io.EOF
				break
			}
		}
		n, err := r.body.Read(b)
		r.at += int64(n)
		switch {
		// If there was also an error, the next Read returns it again.
		case n > 0:
			r.resumed = false
			r.breaks = retries{store: r.store}
			return n, nil
		case err == nil:
		case r.ctx.Err() != nil:
			r.err = context.Cause(r.ctx)
		case err == io.EOF && r.end < 0:
			r.err = io.EOF
		default:
			r.err = r.resume(err)
		}
	}
	return 0, r.err
}

// resume opens the stream again after it has broken. The first break since data was read needs no
// pause, because a server may just have closed a connection that the consumer has left idle.
func (r *reader) resume(cause error) error {
	_ = r.body.Close()
	// Do not wrap cause, so that callers do not mistake io.ErrUnexpectedEOF for a truncated object.
	failed := &requestError{err: fmt.Errorf("the download was interrupted repeatedly: %v", cause), temporary: true}
	if r.resumed && !r.breaks.pause(r.ctx, failed) {
		return r.describe(failed)
	}
	r.resumed = true
	return r.open()
}

func (r *reader) Close() error { return r.body.Close() }
