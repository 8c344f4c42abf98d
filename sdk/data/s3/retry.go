package s3

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"net"
	"net/http"
	"strings"
	"time"

	"github.com/aws/aws-sdk-go-v2/service/s3"
	"github.com/aws/smithy-go"
	smithyhttp "github.com/aws/smithy-go/transport/http"

	"github.com/fanfold/fanfold/sdk"
	"github.com/fanfold/fanfold/sdk/api/mapreduce"
	"github.com/fanfold/fanfold/sdk/data"
	blobs "github.com/fanfold/fanfold/sdk/data/internal/store"
)

// credentialsTimeout limits the wait for a credential provider.
const credentialsTimeout = time.Minute

const emptyElementAdvice = "the store rejects an empty path element: check the address for an empty variable"

type option = func(*s3.Options)

// requestError describes a failed attempt at a request.
type requestError struct {
	err       error
	status    int // 0 without an error response
	code      string
	region    string // of the bucket, if the response names it
	denied    bool
	temporary bool
	// needsAction is set if somebody has to fix the cause: this machine's credentials or clock, or a
	// full store. The request then does not wait for minutes.
	needsAction bool
}

func (e *requestError) Error() string { return e.err.Error() }
func (e *requestError) Unwrap() error { return errors.Unwrap(e.err) }

// Temporary reports whether the same request may succeed later.
func (e *requestError) Temporary() bool { return e.temporary }

// throttled reports whether the store has asked for fewer requests.
func (e *requestError) throttled() bool {
	return e.status == http.StatusServiceUnavailable || e.status == http.StatusTooManyRequests
}

// Archived reports whether the object is in a storage class that cannot be read directly.
func (e *requestError) Archived() bool { return e.code == "InvalidObjectState" }

// Is maps S3 errors to fs.ErrNotExist, fs.ErrPermission and data.ErrChanged. A missing bucket does
// not count as a missing file.
func (e *requestError) Is(target error) bool {
	switch target {
	case fs.ErrNotExist:
		isMissing := e.code == "NoSuchKey" || e.code == "NotFound" || e.code == "NoSuchUpload"
		return e.status == http.StatusNotFound && isMissing
	case fs.ErrPermission:
		return e.denied
	case data.ErrChanged:
		return e.status == http.StatusPreconditionFailed
	}
	return false
}

func classify(err error) *requestError {
	if e, ok := errors.AsType[*requestError](err); ok {
		return e
	}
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
	e.temporary = (e.status >= 500 && e.status != http.StatusNotImplemented) ||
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
	e.needsAction = e.denied || e.code == "RequestTimeTooSkewed" || e.status == http.StatusInsufficientStorage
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
	if c.retrieved.Load() || (failed.status != 0 && failed.temporary) || (network && !c.fallback) {
		return &requestError{err: fmt.Errorf("get AWS credentials: %v", err), temporary: true, needsAction: true}
	}
	return &requestError{denied: true, err: fmt.Errorf("no AWS credentials: set AWS_ACCESS_KEY_ID and "+
		"AWS_SECRET_ACCESS_KEY or AWS_PROFILE, attach a role, or set AWS_NO_SIGN_REQUEST=true for a public bucket: %v", err)}
}

// errOutdated is the error of a change that its task may no longer make.
var errOutdated = errors.New("the task has ended or lost its turn while this request was waiting")

// recheck fails if a change is no longer allowed.
func recheck(ctx context.Context) *requestError {
	allowed, err := blobs.MayStillChange(ctx)
	if err != nil {
		return &requestError{err: fmt.Errorf("check that the task may still make this change: %v", err), temporary: true}
	} else if !allowed {
		return &requestError{err: errOutdated}
	}
	return nil
}

// send makes one attempt at a request. isStale is asked just before it, and reports whether the
// request is a change that needs a recheck.
func (s *store) send(
	ctx context.Context, c *client, region string, isStale func() bool, request func(*s3.Client, option) error,
) *requestError {
	if failed := c.authenticate(ctx); failed != nil {
		return failed
	}
	var pause time.Duration
	if s.waits() {
		leave, err := s.traffic.gate.enter(ctx)
		if err != nil {
			return classify(err)
		}
		defer func() { leave(pause) }()
	}
	if isStale() {
		if failed := recheck(ctx); failed != nil {
			return failed
		}
	}
	if ctx.Err() != nil { // the error of a canceled request would not show that it was never sent
		return classify(context.Cause(ctx))
	}
	err := request(c.api, s.options(c, region))
	if err == nil {
		return nil
	}
	failed := classify(err)
	if failed.throttled() {
		pause = s.pause
	}
	return failed
}

func (s *store) options(c *client, region string) option {
	return func(o *s3.Options) {
		o.Region = region
		o.HTTPClient = guard{client: c.http, store: s}
	}
}

// region returns the region that the bucket's requests are signed for.
func (s *store) region(c *client) string {
	if learned, ok := s.session.regions.Load(s.bucket); ok {
		return learned.(string)
	}
	return c.region
}

// do makes a request until it succeeds or gives up; see retries. The SDK's own retries would not
// cover a truncated response, the wrong region or rotated keys.
func (s *store) do(ctx context.Context, verb, key string, request func(*s3.Client, option) error) error {
	retry := retries{store: s}
	var redirected, reloaded bool
	began := time.Now()
	isChange := verb == "write" || verb == "remove"
	isStale := func() bool { return isChange && (retry.failures > 0 || time.Since(began) > maxHold) }
	for {
		c := s.session.client.Load()
		region := s.region(c)
		failed := s.send(ctx, c, region, isStale, request)
		switch {
		case failed == nil:
			return nil
		case ctx.Err() != nil:
			return fmt.Errorf("%s s3://%s/%s: %w", verb, s.bucket, key, context.Cause(ctx))
		case failed.region != "" && failed.region != region && failed.status <= http.StatusBadRequest && !redirected:
			s.session.regions.Store(s.bucket, failed.region)
			redirected = true
		case failed.denied && !reloaded && s.session.reload(ctx, c):
			reloaded = true
		case failed.temporary && retry.pause(ctx, failed):
		default:
			err := fmt.Errorf("%s s3://%s/%s: %w", verb, s.bucket, key, failed)
			if failed.denied && !failed.Archived() { // another worker's credentials may be right
				return fmt.Errorf("%s: %w", mapreduce.CredentialsAdvice, err)
			}
			if failed.Archived() || failed.code == "NoSuchBucket" || failed.code == "InvalidBucketName" {
				return sdk.Permanent(err)
			}
			// AWS accepts such a key, and MinIO does not. Removing the slash would turn
			// out/$EMPTY/ into out/, and replace the export there.
			if failed.status == http.StatusBadRequest && !failed.temporary && strings.Contains("/"+key, "//") {
				return sdk.Permanent(fmt.Errorf("%w: %s", err, emptyElementAdvice))
			}
			return err
		}
	}
}
