package wire

import (
	"errors"
	"io"
	"net/http"
	"strings"
	"testing"
	"testing/synctest"
	"time"
)

type answers func(*http.Request) *http.Response

func (f answers) RoundTrip(r *http.Request) (*http.Response, error) { return f(r), nil }

func answer(status int, header ...string) *http.Response {
	h := http.Header{}
	for i := 0; i < len(header); i += 2 {
		h.Set(header[i], header[i+1])
	}
	return &http.Response{StatusCode: status, Status: http.StatusText(status), Header: h, Body: io.NopCloser(strings.NewReader(""))}
}

// The test runs in virtual time.
func TestHeeding_NothingIsSentBeforeThePauseIsOver(t *testing.T) {
	for _, c := range []struct {
		name   string
		first  *http.Response
		wanted time.Duration // 0 if the response is returned unchanged
	}{
		{"seconds", answer(429, "Retry-After", "7"), 7 * time.Second},
		{"503", answer(503, "Retry-After", "7"), 7 * time.Second},
		{"a date by another clock", answer(429, "Date", "Wed, 21 Oct 2015 07:28:00 GMT", "Retry-After", "Wed, 21 Oct 2015 07:28:09 GMT"), 9 * time.Second},
		{"a date", answer(429, "Retry-After", "Sat, 01 Jan 2000 00:00:05 GMT"), 5 * time.Second}, // a bubble begins in 2000
		{"an hour", answer(429, "Retry-After", "3600"), BusyMax},
		{"no pause", answer(429), 0},
		{"rubbish", answer(503, "Retry-After", "soon"), 0},
		{"a node's own error", answer(500, "Retry-After", "7"), 0},
	} {
		t.Run(c.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				sent := 0
				h := &Heeding{By: &http.Client{Transport: answers(func(*http.Request) *http.Response {
					sent++
					if sent == 1 {
						return c.first
					}
					return answer(200)
				})}}
				ask := func(host string) error {
					r, err := http.NewRequest(http.MethodPost, "http://"+host, nil)
					if err != nil {
						t.Fatal(err)
					}
					_, err = h.Do(r)
					return err
				}
				var busy *Busy
				if err := ask("proxy"); c.wanted == 0 {
					if err != nil {
						t.Errorf("it is no pause: %v", err)
					}
					return
				} else if !errors.As(err, &busy) || busy.After != c.wanted {
					t.Fatalf("%v, want a pause of %v", err, c.wanted)
				}
				time.Sleep(c.wanted - time.Millisecond)
				if err := ask("proxy"); BusyOf(err) == nil || sent != 1 {
					t.Errorf("a millisecond early: %v, %d requests", err, sent)
				}
				if err := ask("other"); err != nil {
					t.Errorf("another host: %v", err)
				}
				time.Sleep(time.Millisecond)
				if err := ask("proxy"); err != nil || sent != 3 {
					t.Errorf("afterwards: %v, %d requests", err, sent)
				}
			})
		})
	}
}
