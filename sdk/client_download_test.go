package sdk_test

import (
	"bytes"
	"context"
	"errors"
	"io"
	"net/http"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"connectrpc.com/connect"

	"github.com/fanfold/fanfold/sdk"
	apiv1 "github.com/fanfold/fanfold/sdk/api/v1"
	"github.com/fanfold/fanfold/sdk/sdktest/pipenet"
)

type valueStream = connect.ServerStream[apiv1.ReadValueResponse]

func TestReadResult_GoesOnWhereItBroke(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := pipenet.New()
		broken := false
		serve(t, n, "a:1", &scripted{call: func(_ string, i any) (any, error) {
			if i == 4 && !broken {
				broken = true
				return nil, notLeader("a:1")
			}
			return nil, nil
		}})
		var b bytes.Buffer
		if err := dial(t, n, "a:1").ReadResult(t.Context(), "x", &b); err != nil || b.String() != "0123456789" {
			t.Errorf("got %q, %v", b.String(), err)
		}
	})
}

func TestReadResult_TimesOutOnlyWithoutProgress(t *testing.T) {
	for pause, want := range map[time.Duration]string{20 * time.Second: "0123456789", 40 * time.Second: "0"} {
		synctest.Test(t, func(t *testing.T) {
			n := pipenet.New()
			serve(t, n, "a:1", &scripted{call: func(_ string, i any) (any, error) {
				if i != 0 {
					time.Sleep(pause)
				}
				return nil, nil
			}})
			var b bytes.Buffer
			err := dial(t, n, "a:1").ReadResult(t.Context(), "x", &b)
			if b.String() != want || errors.Is(err, context.DeadlineExceeded) != (len(want) < 10) {
				t.Errorf("with pauses of %v: got %q, %v", pause, b.String(), err)
			}
			time.Sleep(10 * pause) // until the node's handler has ended
		})
	}
}

// The timeout grows, so a node that always pauses gets its value through in the end.
func TestReadResult_RestartsAStalledStreamBeforeTheDeadline(t *testing.T) {
	for stalls, pause := range map[int64]time.Duration{1: 2 * time.Hour, 1000: 100 * time.Second} {
		synctest.Test(t, func(t *testing.T) {
			n := pipenet.New()
			var streams atomic.Int64 // the handler of a stalled one still runs beside the next
			serve(t, n, "a:1", &scripted{call: func(_ string, i any) (any, error) {
				if i == 4 && streams.Add(1) <= stalls {
					time.Sleep(pause)
				}
				return nil, nil
			}})
			var log logs
			c, err := sdk.NewClient(sdk.ClientConfig{
				Addresses: []string{"a:1"}, Dialer: n.Dialer("client"), Logger: log.logger(),
			})
			if err != nil {
				t.Fatal(err)
			}
			defer c.Close()
			var b bytes.Buffer
			if err := c.ReadResult(within(t, time.Hour), "x", &b); err != nil || b.String() != "0123456789" {
				t.Errorf("with pauses of %v: got %q, %v", pause, b.String(), err)
			}
			if !log.has(`is retried" error="the node stopped responding: no data has arrived for 25s`) {
				t.Errorf("with pauses of %v: no warning", pause)
			}
			time.Sleep(pause) // until the node's handlers have ended
		})
	}
}

// The bytes that a new stream repeats count as progress, but only if the stream before it got
// further.
func TestReadResult_HasTimeToRepeatWhatItHadBeforeABreak(t *testing.T) {
	for breaks, want := range map[int]string{1: "0123456789", 1000: "01234567"} {
		synctest.Test(t, func(t *testing.T) {
			n := pipenet.New()
			serve(t, n, "a:1", &scripted{call: func(_ string, i any) (any, error) {
				time.Sleep(10 * time.Second)
				if i == 8 && breaks > 0 {
					breaks--
					return nil, notLeader("a:1")
				}
				return nil, nil
			}})
			var b bytes.Buffer
			err := dial(t, n, "a:1").ReadResult(t.Context(), "x", &b)
			if b.String() != want || (err == nil) != (len(want) == 10) {
				t.Errorf("got %q, %v, want %q", b.String(), err, want)
			}
			time.Sleep(time.Minute) // until the node's handler has ended
		})
	}
}

// Without a deadline too, a stall or a failed reconnect leaves time to repeat the first stream.
func TestReadResult_RecoversWithoutADeadline(t *testing.T) {
	for _, fault := range []string{"stall", "break"} {
		synctest.Test(t, func(t *testing.T) {
			n := pipenet.New()
			var streams atomic.Int64
			serve(t, n, "a:1", &scripted{call: func(_ string, i any) (any, error) {
				if i == 0 {
					streams.Add(1)
				}
				switch stream := streams.Load(); {
				case stream == 1 && i == 8 && fault == "stall":
					time.Sleep(time.Hour)
				case stream == 1 && i == 8, stream == 2:
					return nil, notLeader("a:1")
				}
				time.Sleep(10 * time.Second)
				return nil, nil
			}})
			var b bytes.Buffer
			if err := dial(t, n, "a:1").ReadResult(t.Context(), "x", &b); err != nil || b.String() != "0123456789" {
				t.Errorf("after a %s: got %q, %v", fault, b.String(), err)
			}
			time.Sleep(2 * time.Hour) // until the node's handler has ended
		})
	}
}

func TestReadResult_OutlastsAPauseThatEveryStreamHas(t *testing.T) {
	for _, deadline := range []time.Duration{0, 45 * time.Second} {
		synctest.Test(t, func(t *testing.T) {
			n := pipenet.New()
			serve(t, n, "a:1", &scripted{call: func(_ string, i any) (any, error) {
				if i == 4 {
					time.Sleep(27 * time.Second)
				}
				return nil, nil
			}})
			ctx := t.Context()
			if deadline > 0 {
				ctx = within(t, deadline)
			}
			if err := dial(t, n, "a:1").ReadResult(ctx, "x", io.Discard); err != nil {
				t.Errorf("with a deadline of %v: %v", deadline, err)
			}
			time.Sleep(time.Minute) // until the node's handlers have ended
		})
	}
}

func TestReadResult_TimesOutIfOnlyErrorsFollowABreak(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := pipenet.New()
		broken := false
		serve(t, n, "a:1", &scripted{call: func(_ string, i any) (any, error) {
			if broken = broken || i == 4; broken {
				return nil, notLeader("a:1")
			}
			return nil, nil
		}})
		err := dial(t, n, "a:1").ReadResult(t.Context(), "x", io.Discard)
		if !errors.Is(err, context.DeadlineExceeded) {
			t.Error(err)
		}
	})
}

// slowLink delivers the bodies of responses at 5 KB/s. Like that of a chunked response, a read
// waits until it has filled its buffer.
type slowLink struct{ http.Transport }

func (l *slowLink) RoundTrip(r *http.Request) (*http.Response, error) {
	res, err := l.Transport.RoundTrip(r)
	if err == nil {
		res.Body = slowBody{res.Body, r.Context()}
	}
	return res, err
}

type slowBody struct {
	io.ReadCloser
	ctx context.Context
}

func (b slowBody) Read(p []byte) (int, error) {
	n, err := b.ReadCloser.Read(p)
	select {
	case <-time.After(time.Duration(n) * time.Second / 5000):
		return n, err
	case <-b.ctx.Done():
		return 0, b.ctx.Err()
	}
}

func TestReadResult_DoesNotTakeASlowMessageForAStall(t *testing.T) {
	for _, deadline := range []time.Duration{0, time.Minute} {
		synctest.Test(t, func(t *testing.T) {
			n := pipenet.New()
			value := bytes.Repeat([]byte("x"), 256<<10)
			serve(t, n, "a:1", &scripted{value: func(out *valueStream) error {
				return out.Send(&apiv1.ReadValueResponse{Data: value})
			}})
			link := &slowLink{http.Transport{DialContext: n.Dialer("client")}}
			defer link.CloseIdleConnections()
			c, err := sdk.NewClient(sdk.ClientConfig{
				Addresses: []string{"a:1"}, HTTPClient: &http.Client{Transport: link},
			})
			if err != nil {
				t.Fatal(err)
			}
			defer c.Close()
			ctx := t.Context()
			if deadline > 0 {
				ctx = within(t, deadline)
			}
			var b bytes.Buffer
			if err := c.ReadResult(ctx, "x", &b); err != nil || b.Len() != len(value) {
				t.Errorf("with a deadline of %v: got %d bytes, %v", deadline, b.Len(), err)
			}
		})
	}
}

// An operator can change the input of a waiting job between two streams.
func TestReadInput_DoesNotJoinTwoValues(t *testing.T) {
	for second, changed := range map[string]bool{"0123456789": false, "0123": false, "abcdefghij": true, "012": true} {
		synctest.Test(t, func(t *testing.T) {
			n := pipenet.New()
			broken := false
			serve(t, n, "a:1", &scripted{value: func(out *valueStream) error {
				if broken {
					return out.Send(&apiv1.ReadValueResponse{Data: []byte(second)})
				}
				broken = true
				_ = out.Send(&apiv1.ReadValueResponse{Data: []byte("0123")})
				return notLeader("a:1")
			}})
			var b strings.Builder
			err := dial(t, n, "a:1").ReadInput(t.Context(), "x", &b)
			if (err != nil) != changed || (!changed && b.String() != second) {
				t.Errorf("with %q in the second stream: got %q, %v", second, b.String(), err)
			}
		})
	}
}
