package sdk

import (
	"errors"
	"io"
	"net/http"
	"strings"
	"testing"
	"testing/synctest"
	"time"
)

type roundTrips func(*http.Request) *http.Response

func (f roundTrips) RoundTrip(r *http.Request) (*http.Response, error) {
	if r.Body != nil {
		_, _ = io.Copy(io.Discard, r.Body)
	}
	return f(r), nil
}

// TestClient_AProxyThatAsksForAPauseGetsIt: calls, and searches for the leader, come when it is over; nobody is told that there is no node.
func TestClient_AProxyThatAsksForAPauseGetsIt(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		began := time.Now()
		early := 0
		over := func() bool { return time.Since(began) >= 10*time.Second }
		client, err := NewClient(ClientConfig{HTTPClient: &http.Client{Transport: roundTrips(func(r *http.Request) *http.Response {
			res := &http.Response{
				StatusCode: 200, Header: http.Header{"Content-Type": r.Header["Content-Type"]},
				Body: io.NopCloser(strings.NewReader("")), Request: r,
			}
			if !over() {
				early++
				res.StatusCode, res.Header = 429, http.Header{"Retry-After": {"10"}}
			}
			return res
		})}})
		if err != nil {
			t.Fatal(err)
		}
		defer client.Close()
		if err := client.Retry(t.Context(), "01JAAAAAAAAAAAAAAAAAAAAAAA"); err != nil || !over() {
			t.Errorf("after %v: %v", time.Since(began), err)
		}
		if early != 1 {
			t.Errorf("%d requests in the pause, want the first alone", early)
		}
	})
}

// TestClient_APauseBeyondTheDeadlineIsSaid.
func TestClient_APauseBeyondTheDeadlineIsSaid(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		client, err := NewClient(ClientConfig{HTTPClient: &http.Client{Transport: roundTrips(func(r *http.Request) *http.Response {
			return &http.Response{StatusCode: 429, Header: http.Header{"Retry-After": {"3600"}}, Body: io.NopCloser(strings.NewReader("")), Request: r}
		})}})
		if err != nil {
			t.Fatal(err)
		}
		defer client.Close()
		if err := client.Retry(t.Context(), "01JAAAAAAAAAAAAAAAAAAAAAAA"); !errors.Is(err, ErrOverloaded) {
			t.Errorf("%v", err)
		}
	})
}
