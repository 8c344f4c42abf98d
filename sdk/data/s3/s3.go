// Package s3 adds object storage to sdk/data, for inputs, intermediate files and outputs. It works
// with Amazon S3 and compatible servers. Import it for its side effect:
//
//	import _ "github.com/fanfold/fanfold/sdk/data/s3"
//
// FANFOLD_DATA may then be s3://bucket/prefix, and source patterns may begin with s3://bucket/.
// Credentials come from the standard chain of the AWS SDK and are refreshed before they expire:
// environment variables, web identity, profiles, and container and instance roles. In addition:
//
//	AWS_REGION                                 the first region to try; default us-east-1
//	AWS_ENDPOINT_URL_S3, or AWS_ENDPOINT_URL   a compatible server, such as http://127.0.0.1:9000
//	AWS_NO_SIGN_REQUEST=true                   anonymous access
//	AWS_MAX_ATTEMPTS                           attempts per request, in place of the wait below
//	FANFOLD_S3_PART_MIB                        the size of an upload's first 5,000 parts; default 8
//
// If a bucket throttles or is unavailable, a request waits for up to five minutes, or until its
// context ends, and logs that. An endpoint that this process has never reached gets six attempts.
//
// Errors that no retry can fix, such as a missing bucket, are sdk.Permanent. Wrong credentials are
// not, because another worker may have the right ones.
//
// A killed worker can leave incomplete multipart uploads, which are invisible but use storage. Add
// a lifecycle rule to the bucket that aborts them after a few days.
package s3

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"iter"
	"net/url"
	"strings"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/service/s3"
	"github.com/aws/aws-sdk-go-v2/service/s3/types"
	"github.com/aws/smithy-go/middleware"
	smithyhttp "github.com/aws/smithy-go/transport/http"

	"github.com/fanfold/fanfold/sdk/api/mapreduce"
	"github.com/fanfold/fanfold/sdk/data"
)

func init() {
	for _, scheme := range []string{"s3", "s3a"} { // s3a is Hadoop's name
		data.Register(scheme, func(address string) (data.Store, error) { return open(address) })
	}
}

// store is the part of a bucket below a prefix.
type store struct {
	session *session
	traffic *traffic
	bucket  string
	prefix  string
	pause   time.Duration // before the second attempt; later pauses are multiples
	maxWait time.Duration // how long a failing request is repeated; 0 after FailFast
	stall   time.Duration // how long a transfer may make no progress

	partSize int64
}

var _ data.ConditionalStore = (*store)(nil)

func open(address string) (*store, error) {
	_, path, _ := strings.Cut(address, "://")
	bucket, prefix, _ := strings.Cut(path, "/")
	if bucket == "" {
		return nil, fmt.Errorf("%q has no bucket: use s3://bucket/prefix", address)
	}
	if prefix != "" && !strings.HasSuffix(prefix, "/") {
		prefix += "/"
	}
	session, err := currentSession()
	if err != nil {
		err = fmt.Errorf("%s: %s: %w", mapreduce.CredentialsAdvice, address, err)
		return nil, &requestError{denied: true, err: err}
	}
	size, err := configuredPartSize()
	if err != nil {
		return nil, fmt.Errorf("%s: %w", address, err)
	}
	return &store{
		session: session, traffic: session.trafficOf(bucket), bucket: bucket, prefix: prefix,
		pause: firstPause, maxWait: maxWait, stall: time.Minute, partSize: size,
	}, nil
}

func (s *store) List(ctx context.Context, prefix string) iter.Seq2[data.Entry, error] {
	return func(yield func(data.Entry, error) bool) {
		for token := ""; ; {
			entries, next, err := s.listPage(ctx, s.prefix+prefix, token)
			if err != nil {
				yield(data.Entry{}, err)
				return
			}
			for _, e := range entries {
				if !yield(e, nil) {
					return
				}
			}
			token = next
			if token == "" {
				return
			}
		}
	}
}

func (s *store) listPage(ctx context.Context, prefix, token string) (entries []data.Entry, next string, err error) {
	// XML cannot carry every character of a key, so keys are requested URL-encoded.
	in := &s3.ListObjectsV2Input{Bucket: &s.bucket, Prefix: &prefix, EncodingType: types.EncodingTypeUrl}
	if token != "" {
		in.ContinuationToken = &token
	}
	err = s.do(ctx, "list", prefix, func(c *s3.Client, options option) error {
		page, err := c.ListObjectsV2(ctx, in, options)
		if err != nil {
			return err
		}
		if page.IsTruncated == nil && page.Name == nil {
			return fmt.Errorf("%w: it is not a listing", errNotS3)
		}
		entries, next = nil, ""
		if aws.ToBool(page.IsTruncated) {
			next = aws.ToString(page.NextContinuationToken)
			if next == "" || next == token {
				return fmt.Errorf("%w: the listing is truncated and cannot be continued", errNotS3)
			}
		}
		for _, o := range page.Contents {
			key := aws.ToString(o.Key)
			if page.EncodingType == types.EncodingTypeUrl {
				if key, err = url.QueryUnescape(key); err != nil {
					return fmt.Errorf("%w: %w", errNotS3, err)
				}
			}
			if strings.HasPrefix(key, prefix) {
				entries = append(entries, data.Entry{
					Name: key[len(s.prefix):], Size: aws.ToInt64(o.Size),
					Changed: aws.ToTime(o.LastModified), ETag: bareETag(o.ETag),
				})
			}
		}
		return nil
	})
	return entries, next, err
}

// bareETag removes the quotes, which not all servers put into listings.
func bareETag(etag *string) string {
	return strings.Trim(strings.TrimPrefix(aws.ToString(etag), "W/"), `"`)
}

// removeBatch is how many objects S3 deletes in one request.
const removeBatch = 1000

func (s *store) Remove(ctx context.Context, name string) error {
	if strings.Trim(name, "/") == "" {
		return fmt.Errorf("remove %q: invalid file name", name)
	}
	if !strings.HasSuffix(name, "/") {
		return s.removeOne(ctx, s.prefix+name)
	}
	names := make([]string, 0, removeBatch)
	for e, err := range s.List(ctx, name) {
		if err != nil {
			return err
		}
		names = append(names, e.Name)
		if len(names) == removeBatch {
			if err := s.RemoveFiles(ctx, name, names); err != nil {
				return err
			}
			names = names[:0]
		}
	}
	return s.RemoveFiles(ctx, name, names)
}

var _ mapreduce.BatchRemover = (*store)(nil)

// RemoveFiles implements mapreduce.BatchRemover.
func (s *store) RemoveFiles(ctx context.Context, _ string, names []string) (err error) {
	var batch []types.ObjectIdentifier
	for _, name := range names {
		switch key := s.prefix + name; {
		case strings.ContainsFunc(key, func(r rune) bool { return r < ' ' || r >= '\ufffd' }): // not safe in XML
			err = s.removeOne(ctx, key)
		default:
			batch = append(batch, types.ObjectIdentifier{Key: &key})
			if len(batch) == removeBatch {
				batch, err = nil, s.removeMany(ctx, batch)
			}
		}
		if err != nil {
			return err
		}
	}
	return s.removeMany(ctx, batch)
}

func (s *store) removeOne(ctx context.Context, key string) error {
	err := s.do(ctx, "remove", key, func(c *s3.Client, options option) error {
		_, err := c.DeleteObject(ctx, &s3.DeleteObjectInput{Bucket: &s.bucket, Key: &key}, options)
		return err
	})
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	return err
}

func (s *store) removeMany(ctx context.Context, objects []types.ObjectIdentifier) error {
	if len(objects) == 0 {
		return nil
	}
	in := &s3.DeleteObjectsInput{Bucket: &s.bucket, Delete: &types.Delete{Objects: objects, Quiet: aws.Bool(true)}}
	var failed []types.Error
	err := s.do(ctx, "remove", *objects[0].Key, func(c *s3.Client, options option) error {
		out, err := c.DeleteObjects(ctx, in, options, s3.WithAPIOptions(addContentMD5))
		if err != nil {
			return err
		}
		failed = out.Errors
		return temporaryAmong(failed)
	})
	if err != nil {
		return err
	}
	for _, e := range failed {
		if code := aws.ToString(e.Code); code != "NoSuchKey" {
			return fmt.Errorf("remove s3://%s/%s: %s: %s", s.bucket, aws.ToString(e.Key), code, aws.ToString(e.Message))
		}
	}
	return nil
}

// temporaryAmong returns an error if a batch should be repeated for the sake of one of its keys. A
// store that throttles a batch answers with the status 200, and lists the keys that it has left.
func temporaryAmong(failed []types.Error) error {
	for _, e := range failed {
		code := aws.ToString(e.Code)
		if code == "SlowDown" || code == "ServiceUnavailable" || code == "InternalError" {
			return &requestError{err: fmt.Errorf("%s: %.500s", code, aws.ToString(e.Message)), temporary: true}
		}
	}
	return nil
}

// addContentMD5 adds the Content-MD5 header that S3-compatible servers require. The AWS SDK sends
// only a CRC.
func addContentMD5(stack *middleware.Stack) error {
	return smithyhttp.AddContentChecksumMiddleware(stack)
}
