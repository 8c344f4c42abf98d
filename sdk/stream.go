package sdk

import (
	"context"
	"fmt"
	"iter"
	"net/http"
	"reflect"
	"slices"
	"unicode/utf8"

	apiv1 "github.com/fanfold/fanfold/sdk/api/v1"
	"github.com/fanfold/fanfold/sdk/internal/sdkerr"
	"github.com/fanfold/fanfold/sdk/internal/streams"
	"github.com/fanfold/fanfold/sdk/internal/worker"
)

var (
	// ErrStreamFull means that the streams of a job have reached their limit for its current run. It
	// also matches [ErrTooLarge].
	ErrStreamFull = sdkerr.ErrStreamFull
	// ErrCursorExpired means that a stream cannot be continued from a cursor without a gap. Discard
	// what was read, and follow it without a cursor. It also matches [ErrConflict].
	ErrCursorExpired = fmt.Errorf("cursor expired: %w", ErrConflict)
)

// Stream is a named sequence of values that a job's tasks append and that readers follow, such as
// the text of a model's answer. It is stored with the job. When work runs again or fails for
// good, the values that it had appended are withdrawn, and readers are told so.
type Stream[T any] struct{ name string }

// NewStream declares an output stream. It panics on an invalid name.
func NewStream[T any](name string) *Stream[T] {
	mustBeValidName("stream", name)
	return &Stream[T]{name: name}
}

// StreamEvent is a change of a stream. One of Values, Withdrawn, Expired and End is set.
type StreamEvent[T any] struct {
	Values []T
	ID     uint64 // of an event with Values; later events have greater IDs
	// Source is an opaque ID of the task, or the step of a function, that has appended Values. It
	// tells apart the output of parallel tasks.
	Source string
	// Withdrawn has the IDs of earlier events whose values no longer count, in ascending order. The
	// reader may not have received all of them.
	Withdrawn []uint64
	// Expired tells a reader without a cursor that the job's oldest values, from earlier runs, are gone.
	Expired bool
	End     State  // in which the job has finished
	Cursor  string // continues after this event
}

// Append adds a value to the stream of the top-level job, also in a call or child job. A detached job
// and a compensation job are their own top level.
//
// A value has up to 64 KiB of JSON, and a string must be valid UTF-8. In a durable function, call
// Append inside a step. While [Once] is running, use the context of its function. Append panics
// outside a task.
//
// The first call of a task or step waits until its value is stored. Later values are buffered, and
// sent within 100 ms. If Append returns nil, the value is stored before the step's result, and before
// [Save] and [Once] return. A handler may ignore an error, and continue without that value. If it
// returns [ErrStreamFull] or [ErrTooLarge], it fails permanently.
//
// A value belongs to the innermost Once whose context it was appended with, so give concurrent work
// its own Once. The values of a failed Once stay until the next attempt, even if it is called
// again: return its error instead.
func (s *Stream[T]) Append(ctx context.Context, v T) error {
	return appendValue(ctx, streams.Key{Name: s.name}, v)
}

// Follow yields the events of a job's stream after a cursor, or all of them if cursor is empty. It
// survives failovers, and stops after the event with End or after yielding an error. The followers
// of one client share their requests, and a slow one delays nobody.
func (s *Stream[T]) Follow(ctx context.Context, c *Client, id, cursor string) iter.Seq2[StreamEvent[T], error] {
	return func(yield func(StreamEvent[T], error) bool) {
		at := streams.Position{Job: id, Name: s.name, Cursor: cursor}
		err := c.followStream(ctx, at, func(page *apiv1.ReadStreamResponse) (bool, error) {
			return s.yieldPage(page, yield)
		})
		if err != nil {
			yield(StreamEvent[T]{}, fmt.Errorf("sdk: stream %s of job %s: %w", s.name, id, err))
		}
	}
}

func (s *Stream[T]) yieldPage(
	page *apiv1.ReadStreamResponse, yield func(StreamEvent[T], error) bool,
) (more bool, err error) {
	if page.Partial && !yield(StreamEvent[T]{Expired: true}, nil) {
		return false, nil
	}
	for _, e := range page.Events {
		event := StreamEvent[T]{ID: e.Id, Source: e.Source, Withdrawn: slices.Clone(e.Withdrawn), Cursor: e.Cursor}
		if err := decode(e.Values, &event.Values); err != nil {
			return false, decodeError("stream values", e.Values, reflect.TypeOf(event.Values), err)
		}
		if !yield(event, nil) {
			return false, nil
		}
	}
	return page.End == "" || yield(StreamEvent[T]{End: State(page.End), Cursor: page.Cursor}, nil), nil
}

// Handler serves the stream to browsers as server-sent events, and resumes from the header
// Last-Event-ID or else the query parameter cursor. authorize returns the ID of the job that a
// request may read; if it returns an error, the response is 403. Values are decoded by c's codec.
//
// The events and their data are:
//
//	values     {"id": 7, "source": "...", "values": [...]}
//	withdrawn  {"ids": [5, 7]}
//	expired    {}
//	reset      {}: the cursor has expired; discard all values, which are sent again
//	end        {"state": "SUCCESS"}
//	failed     {"code": "NOT_FOUND"}, or INVALID or INTERNAL
//
// Nothing follows the last two. Otherwise a response ends after five minutes, so that the browser is
// authorized again, or when its [http.Server] begins to shut down.
//
// An EventSource then reconnects by itself, but gives up at any status other than 200, such as a
// proxy's 502 during a deploy. The page must then open another, from the last event's ID:
//
//	let cursor = "";
//	function follow() {
//		const source = new EventSource("/text?cursor=" + encodeURIComponent(cursor));
//		for (const name of ["values", "withdrawn", "reset", "end", "failed"]) {
//			source.addEventListener(name, (event) => {
//				cursor = event.lastEventId;
//				if (name === "end" || name === "failed") source.close();
//				show(name, JSON.parse(event.data));
//			});
//		}
//		source.onerror = () => {
//			if (source.readyState === EventSource.CLOSED) setTimeout(follow, 2000);
//		};
//	}
//	follow();
func (s *Stream[T]) Handler(c *Client, authorize func(*http.Request) (id string, err error)) http.Handler {
	return &streamHandler{client: c, name: s.name, authorize: authorize}
}

// followStream passes pages to use until that returns false or the job has finished. While nothing
// happens, it passes an empty page now and then.
func (c *Client) followStream(
	ctx context.Context, at streams.Position, use func(*apiv1.ReadStreamResponse) (more bool, err error),
) error {
	// The first read is not shared: one that is in flight could report the end of a job that the
	// caller has just retried.
	page, err := c.streamPage(ctx, at, false)
	for err == nil {
		if more, err := use(page); err != nil || !more || page.End != "" {
			return err
		}
		next := streams.Position{Job: at.Job, Name: at.Name, Cursor: page.Cursor}
		page, err = c.polls.Read(ctx, next, func(ctx context.Context) (*apiv1.ReadStreamResponse, error) {
			return c.streamPage(ctx, next, true)
		})
	}
	return err
}

// streamPage reads one page, and reverses the codec.
func (c *Client) streamPage(
	ctx context.Context, at streams.Position, wait bool,
) (page *apiv1.ReadStreamResponse, err error) {
	q := &apiv1.ReadStreamRequest{Id: at.Job, Namespace: c.cfg.Namespace, Name: at.Name, Cursor: at.Cursor}
	call := readCall
	if wait {
		q.WaitMs = logWait.Milliseconds()
		call.timeout += logWait
		call.endless = true
	}
	page, err = c.unary(ctx, call, rpc.ReadStream, q)
	for _, e := range page.GetEvents() {
		if e.Values, err = c.unseal(e.Values); err != nil {
			break
		}
	}
	return page, err
}

func appendValue(ctx context.Context, key streams.Key, v any) error {
	return worker.AttemptOf(ctx, "Append").Append(ctx, key, v, encodeStreamValue)
}

func encodeStreamValue(v any) ([]byte, error) {
	// JSON would replace the bytes of a character that is split over two values.
	if s := reflect.ValueOf(v); s.Kind() == reflect.String && !utf8.ValidString(s.String()) {
		return nil, Permanent(fmt.Errorf(
			"%w: a stream value is not UTF-8: append whole characters, or use a stream of []byte", ErrInvalid))
	}
	doc, err := encodeAny(v)
	if err != nil {
		return nil, Permanent(&CodecError{What: "stream value", Type: fmt.Sprintf("%T", v), Err: err})
	}
	if len(doc) > streams.MaxValueBytes {
		return nil, Permanent(fmt.Errorf("%w: a stream value has %d bytes, the limit is %d; split it",
			ErrTooLarge, len(doc), streams.MaxValueBytes))
	}
	return doc, nil
}
