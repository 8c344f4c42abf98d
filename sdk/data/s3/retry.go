package s3

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"math/rand/v2"
	"net"
	"net/http"
	"time"

	"github.com/aws/aws-sdk-go-v2/service/s3"
	"github.com/aws/smithy-go"
	smithyhttp "github.com/aws/smithy-go/transport/http"

	"github.com/fanfold/fanfold/sdk"
	"github.com/fanfold/fanfold/sdk/api/datamarker"
	"github.com/fanfold/fanfold/sdk/data"
)

const (
	maxPause = 20 * time.Second
	// credentialsTimeout limits the wait for a credential provider.
	credentialsTimeout = time.Minute
)

type option = func(*s3.Options)

// requestError describes a failed attempt at a request.
type requestError struct {
	err       error
	status    int // 0 without an error response
	code      string
	region    string // of the bucket, if the response names it
	denied    bool
	temporary bool
}

func (e *requestError) Error() string { return e.err.Error() }
func (e *requestError) Unwrap() error { return errors.Unwrap(e.err) }

// Temporary reports whether the same request may succeed later.
func (e *requestError) Temporary() bool { return e.temporary }

// Archived reports whether the object is in a storage class that cannot be read directly.
func (e *requestError) Archived() bool { return e.code == "InvalidObjectState" }

// Is maps S3 errors to fs.ErrNotExist, fs.ErrPermission and data.ErrChanged. A missing bucket does
// not count as a missing file.
func (e *requestError) Is(target error) bool {
	switch target {
	case fs.ErrNotExist:
		return e.status == http.StatusNotFound && (e.code == "NoSuchKey" || e.code == "NotFound")
	case fs.ErrPermission:
		return e.denied
	case data.ErrChanged:
		return e.status == http.StatusPreconditionFailed
	}
	return false
}

func classify(err error) *requestError {
	e := &requestError{err: err, temporary: !errors.Is(err, errNotS3) && !errors.As(err, new(smithy.InvalidParamsError))}
	response, ok := errors.AsType[*smithyhttp.ResponseError](err)
	if !ok || response.Response == nil || response.HTTPStatusCode() < 300 {
		return e
	}
	e.status, e.region = response.HTTPStatusCode(), response.Response.Header.Get("X-Amz-Bucket-Region")
	text := http.StatusText(e.status)
	if api, ok := errors.AsType[smithy.APIError](err); ok {
		e.code = api.ErrorCode()
		text = e.code + ": " + cmp.Or(api.ErrorMessage(), text)
	}
	if e.status < 400 {
		text = "the server redirects the request: check the endpoint and the region, and for a proxy that asks to sign in"
	}
	e.err = fmt.Errorf("%.500s (status %d)", text, e.status)
	e.denied = e.status == http.StatusForbidden || e.status == http.StatusUnauthorized
	e.temporary = e.status >= 500 && e.status != http.StatusNotImplemented ||
		e.status == http.StatusTooManyRequests || e.status == http.StatusRequestTimeout
	switch e.code {
	case "RequestTimeout", "RequestTimeTooSkewed", "BadDigest", "IncompleteBody", "OperationAborted":
		e.denied, e.temporary = false, true
	// Retry, because the process that rotates the credentials may be late.
	case "ExpiredToken", "TokenRefreshRequired":
		e.denied, e.temporary = true, true
	case "InvalidToken":
		e.denied = true
	}
	return e
}

// authenticate fetches credentials before the request, so that their errors can be distinguished
// from the request's.
func (c *client) authenticate(ctx context.Context) *requestError {
	if c.credentials == nil {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, credentialsTimeout)
	defer cancel()
	_, err := c.credentials.Retrieve(ctx)
	if err == nil {
		c.retrieved.Store(true)
		return nil
	}
	failed := classify(err)
	_, network := errors.AsType[net.Error](err)
	if c.retrieved.Load() || failed.status != 0 && failed.temporary || network && !c.fallback {
		return &requestError{err: fmt.Errorf("get AWS credentials: %v", err), temporary: true}
	}
	return &requestError{denied: true, err: fmt.Errorf("no AWS credentials: set AWS_ACCESS_KEY_ID and "+
		"AWS_SECRET_ACCESS_KEY or AWS_PROFILE, attach a role, or set AWS_NO_SIGN_REQUEST=true for a public bucket: %v", err)}
}

// do makes a request until it succeeds or the attempts are used up. The SDK's own retries would not
// cover a truncated response, the wrong region or rotated keys.
func (s *store) do(ctx context.Context, verb, key string, request func(*s3.Client, option) error) error {
	pause, redirected, reloaded := s.pause, false, false
	for attempt := 1; ; {
		c := s.session.client.Load()
		region := c.region
		if learned, ok := s.session.regions.Load(s.bucket); ok {
			region = learned.(string)
		}
		failed := c.authenticate(ctx)
		if failed == nil {
			err := request(c.api, func(o *s3.Options) { o.Region, o.HTTPClient = region, guard{c.http, s.stall} })
			if err == nil {
				return nil
			}
			failed = classify(err)
		}
		switch {
		case ctx.Err() != nil:
			return fmt.Errorf("%s s3://%s/%s: %w", verb, s.bucket, key, context.Cause(ctx))
		case failed.region != "" && failed.region != region && failed.status <= http.StatusBadRequest && !redirected:
			s.session.regions.Store(s.bucket, failed.region)
			redirected = true
		case failed.denied && !reloaded && s.session.reload(ctx, c):
			reloaded = true
		case failed.temporary && attempt < c.attempts:
			select {
			case <-ctx.Done():
			case <-time.After(pause/2 + rand.N(pause)):
			}
			attempt, pause = attempt+1, min(2*pause, maxPause)
		default:
			err := fmt.Errorf("%s s3://%s/%s: %w", verb, s.bucket, key, failed)
			if failed.denied && !failed.Archived() { // another worker's credentials may be right
				return fmt.Errorf("%s: %w", datamarker.CredentialsAdvice, err)
			}
			if failed.Archived() || failed.code == "NoSuchBucket" || failed.code == "InvalidBucketName" {
				return sdk.Permanent(err)
			}
			return err
		}
	}
}
