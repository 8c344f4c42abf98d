package webhook

import (
	"bytes"
	"context"
	"errors"
	"io"
	"net/http"
	"net/url"
	"strconv"
	"strings"
	"time"
)

// Sender posts messages to receivers. It does not follow redirects or use a proxy, and dials only
// through its [Guard].
type Sender struct {
	http *http.Client
	now  func() time.Time
}

// NewSender returns a sender. now supplies the timestamps of signatures.
func NewSender(g *Guard, now func() time.Time) *Sender {
	return &Sender{now: now, http: &http.Client{
		Transport: &http.Transport{
			DialContext: g.DialContext, TLSHandshakeTimeout: 10 * time.Second, ForceAttemptHTTP2: true,
			MaxIdleConnsPerHost: 4, MaxIdleConns: 256, IdleConnTimeout: 30 * time.Second,
			MaxResponseHeaderBytes: 64 << 10, DisableCompression: true,
		},
		CheckRedirect: func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse },
	}}
}

// Close closes idle connections.
func (s *Sender) Close() { s.http.CloseIdleConnections() }

// Outcome is the result of one delivery attempt.
type Outcome struct {
	Status     int           // HTTP status; 0: no response
	Error      string        // why the attempt failed; "" for 2xx
	RetryAfter time.Duration // the delay that the receiver asked for; 0: none
}

// maxDrainBytes limits how much of a response is read so that its connection can be reused.
const maxDrainBytes = 64 << 10

// Send makes one delivery attempt: it signs and posts body, and waits up to timeout for a response.
// It keeps only the status and Retry-After, so that a webhook cannot be used to read other
// services.
func (s *Sender) Send(ctx context.Context, url string, secrets [][]byte, id string, body []byte, timeout time.Duration) Outcome {
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	req, err := http.NewRequestWithContext(ctx, http.MethodPost, url, bytes.NewReader(body))
	if err != nil {
		return failure(err)
	}
	req.Header.Set("Content-Type", "application/json")
	req.Header.Set("User-Agent", "Fanfold-Webhooks/1")
	Sign(req.Header, secrets, id, s.now(), body)
	res, err := s.http.Do(req)
	if err != nil {
		if errors.Is(err, context.DeadlineExceeded) {
			return Outcome{Error: "no answer within " + timeout.String()}
		}
		return failure(err)
	}
	defer res.Body.Close()
	_, _ = io.CopyN(io.Discard, res.Body, maxDrainBytes)
	out := Outcome{Status: res.StatusCode}
	switch {
	case res.StatusCode >= 200 && res.StatusCode < 300:
		return out
	case res.StatusCode >= 300 && res.StatusCode < 400:
		out.Error = "redirects are not followed: set the endpoint's URL to the target of the " + strconv.Itoa(res.StatusCode) + " response"
	default:
		out.Error = strings.TrimSpace("answered " + strconv.Itoa(res.StatusCode) + " " + http.StatusText(res.StatusCode))
	}
	out.RetryAfter = retryAfter(res.Header.Get("Retry-After"), s.now())
	return out
}

// failure leaves out the URL, whose path is often a credential. Every reader sees the error.
func failure(err error) Outcome {
	if request, ok := errors.AsType[*url.Error](err); ok {
		err = request.Err
	}
	return Outcome{Error: err.Error()}
}

// retryAfter parses a Retry-After header, which holds seconds or a date.
func retryAfter(text string, now time.Time) time.Duration {
	if seconds, err := strconv.Atoi(strings.TrimSpace(text)); err == nil && seconds > 0 {
		return time.Duration(min(seconds, 30*24*3600)) * time.Second
	}
	if at, err := http.ParseTime(text); err == nil && at.After(now) {
		return at.Sub(now)
	}
	return 0
}
