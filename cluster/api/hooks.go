package api

import (
	"bytes"
	"cmp"
	"context"
	"crypto/rand"
	"crypto/sha256"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"math"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/oklog/ulid/v2"

	"github.com/fanfold/fanfold/engine"
	"github.com/fanfold/fanfold/fsm"
	"github.com/fanfold/fanfold/fsm/fsmpb"
	apiv1 "github.com/fanfold/fanfold/sdk/api/v1"
	"github.com/fanfold/fanfold/sdk/webhook"
)

const (
	// receiveMax bounds the messages that a node reads at once. Above it senders are asked to come again.
	receiveMax = 64
	// receiveTimeout is how long a sender may take to send its message, and the log to take it.
	receiveTimeout = 30 * time.Second
	// unknownMax bounds the body for a source that this node does not know.
	unknownMax = 1 << 20
	// answerMax bounds the leader's answer.
	answerMax = 64 << 10
	// pausedRetry is when the sender to a paused source is asked to come again.
	pausedRetry = time.Minute
)

// receiver answers POST /hooks/{namespace}/{source}: it verifies a message on the leader, and answers when the
// job that it became is committed.
type receiver struct {
	s     *server
	room  chan struct{} // capacity receiveMax
	large chan struct{} // a value for each body over largeBody in memory
	held  held
}

func newReceiver(s *server) http.Handler {
	return &receiver{s: s, room: make(chan struct{}, receiveMax), large: make(chan struct{}, largeBodies())}
}

// received is the answer to a message that was taken.
type received struct {
	Job       string `json:"job,omitempty"`
	Duplicate bool   `json:"duplicate,omitempty"` // it had come before
	Ignored   string `json:"ignored,omitempty"`   // why it became no job
	Signal    string `json:"signal,omitempty"`    // that it became; Job has it, or nobody yet
}

// reply is what the sender is told.
type reply struct {
	status     int
	code       string // of a refusal
	retryAfter string
	doc        []byte
}

func (rc *receiver) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	ctx, cancel := context.WithTimeout(r.Context(), receiveTimeout)
	defer cancel()
	_ = http.NewResponseController(w).SetReadDeadline(time.Now().Add(receiveTimeout))
	m := &message{began: time.Now(), came: rc.s.cfg.Now(), job: fsm.JobID(ulid.Make()), forwarded: r.Header.Get(forwardedHeader) != ""}
	m.namespace, m.source = named(r)
	if !rc.enter(ctx, rc.room, !m.forwarded) {
		rc.refusal(&engine.OverloadedError{What: "webhook receiver", RetryAfter: time.Second}).write(w)
		return
	}
	leave := sync.OnceFunc(func() { <-rc.room })
	defer leave()
	answer := rc.read(ctx, m, r)
	if m.large {
		defer func() { <-rc.large }()
	}
	if answer == nil {
		answer = rc.insist(ctx, m, r, leave)
	}
	if m.rest {
		_, _ = io.CopyN(io.Discard, r.Body, drainMax)
	}
	answer.write(w)
}

func (a *reply) write(w http.ResponseWriter) {
	w.Header().Set("Content-Type", "application/json")
	if a.retryAfter != "" {
		w.Header().Set("Retry-After", a.retryAfter)
	}
	w.WriteHeader(a.status)
	_, _ = w.Write(a.doc)
}

// read reads the body, as far as the source allows as this node knows it. A node that does not know it may be behind.
func (rc *receiver) read(ctx context.Context, m *message, r *http.Request) (refused *reply) {
	limit := unknownMax
	if source, err := rc.source(m.namespace, m.source); err == nil {
		limit = int(source.MaxBytes)
	}
	body, err := io.ReadAll(io.LimitReader(r.Body, int64(min(limit, largeBody))+1))
	if err == nil && len(body) > largeBody && limit > largeBody {
		if m.large = rc.enter(ctx, rc.large, true); !m.large {
			m.rest = true
			return rc.refusal(&engine.OverloadedError{What: "webhook receiver", RetryAfter: time.Second})
		}
		all := bytes.NewBuffer(body)
		all.Grow(int(min(max(r.ContentLength, 0), int64(limit))))
		_, err = all.ReadFrom(io.LimitReader(r.Body, int64(limit+1-len(body))))
		body = all.Bytes()
	}
	if err != nil {
		return rc.refusal(fmt.Errorf("%w: the body is truncated: %w", webhook.ErrIncomplete, err))
	}
	m.body, m.rest = body, len(body) > limit
	return nil
}

// try has the message taken by this node if it leads, and by the leader otherwise.
func (rc *receiver) try(ctx context.Context, m *message, r *http.Request) *reply {
	eng, leading := rc.s.h.Leading()
	if !leading {
		return rc.forward(ctx, m, r)
	}
	answer, err := rc.receive(ctx, eng, m, r.Header)
	if err != nil {
		return rc.refusal(err)
	}
	status := http.StatusAccepted
	if answer.Ignored != "" || answer.Duplicate {
		status = http.StatusOK
	}
	return &reply{status: status, doc: document(answer)}
}

// receive verifies a message and makes it a job.
func (rc *receiver) receive(ctx context.Context, eng *engine.Engine, in *message, h http.Header) (*received, error) {
	if r := eng.Refuses(); r != nil {
		return nil, r
	}
	source, err := rc.source(in.namespace, in.source)
	if err != nil {
		return nil, err
	}
	if in.rest || len(in.body) > int(source.MaxBytes) {
		return nil, &http.MaxBytesError{Limit: int64(source.MaxBytes)}
	}
	m, err := webhook.Verify(source.Scheme, h, in.body, source.Secrets, in.came, time.Duration(source.ToleranceMS)*time.Millisecond)
	if err != nil {
		return nil, err
	}
	payload, err := payloadOf(h, in.body)
	switch {
	case err != nil:
		return nil, err
	case source.Paused:
		return nil, refuse(fsm.CodeWebhookPaused, "this source is paused: retry later")
	case !wanted(source, m.Event, payload):
		return &received{Ignored: fmt.Sprintf("this source ignores events of type %q", m.Event)}, nil
	case len(m.ID) > nameMax:
		return nil, invalid("the message ID is %d bytes; the maximum is %d", len(m.ID), nameMax)
	}
	c := &fsmpb.ReceiveWebhook{Namespace: in.namespace, Source: in.source, Delivery: m.ID, Job: in.job[:], Event: truncated(m.Event), Bare: source.Signal != ""}
	if c.Bare && len(payload) > inlineMax {
		return nil, &http.MaxBytesError{Limit: inlineMax}
	} else if c.Bare {
		c.Input = &fsmpb.Value{Inline: payload}
	} else if c.Input, err = uploaded(engine.For(ctx, in.namespace), eng, envelope(in.source, m, in.came, payload)); err != nil {
		return nil, err
	}
	id, existing, err := eng.ReceiveWebhook(ctx, c)
	if err != nil {
		return nil, err
	}
	if c.Bare {
		out := &received{Signal: source.Signal, Duplicate: existing}
		if !id.IsZero() {
			out.Job = id.String()
		}
		return out, nil
	}
	return &received{Job: id.String(), Duplicate: existing && id != in.job}, nil
}

// named is the source that a message is for: webhook.Path.
func named(r *http.Request) (ns, name string) {
	if r.PathValue("source") != "" {
		return r.PathValue("namespace"), r.PathValue("source")
	}
	q := r.URL.Query()
	return cmp.Or(q.Get("namespace"), defaultNamespace), q.Get("source")
}

func (rc *receiver) source(ns, name string) (*fsm.SourceView, error) {
	v := rc.s.h.Machine().View()
	defer v.Close()
	source, err := v.Source(ns, name)
	if errors.Is(err, fsm.ErrNotFound) {
		return nil, refuse(fsm.CodeNotFound, fmt.Sprintf("no webhook source %q in namespace %q", truncated(name), truncated(ns)))
	}
	return source, err
}

// envelope is the job's input: sdk.WebhookEvent. The payload is kept byte for byte.
func envelope(source string, m webhook.Message, now time.Time, payload []byte) []byte {
	head, _ := json.Marshal(struct { // of strings and a number: it cannot fail
		ID         string `json:"id"`
		Source     string `json:"source"`
		Event      string `json:"event"`
		ReceivedMS int64  `json:"received_ms"`
	}{m.ID, source, m.Event, now.UnixMilli()})
	doc := make([]byte, 0, len(head)+len(payload)+16)
	doc = append(doc, head[:len(head)-1]...)
	doc = append(doc, `,"payload":`...)
	doc = append(doc, bytes.TrimSpace(payload)...)
	return append(doc, '}')
}

// uploaded makes a value of a document: inline, or a blob whose chunks are in the log before it is used.
func uploaded(ctx context.Context, eng *engine.Engine, doc []byte) (*fsmpb.Value, error) {
	if len(doc) <= inlineMax {
		return &fsmpb.Value{Inline: doc}, nil
	}
	id := make([]byte, blobIDBytes)
	_, _ = rand.Read(id) // never fails
	var sums []byte
	n := uint32(0)
	for part := range slices.Chunk(doc, fsm.ChunkBytes) {
		if _, err := eng.PutChunk(ctx, &fsmpb.PutChunk{Blob: id, Index: n, Data: part}); err != nil {
			return nil, err
		}
		sum := sha256.Sum256(part)
		sums = append(sums, sum[:]...)
		n++
	}
	sum := sha256.Sum256(sums)
	return &fsmpb.Value{Blob: &fsmpb.Blob{Id: id, Size: uint64(len(doc)), Sha256: sum[:]}}, nil
}

func truncated(name string) string { return strings.ToValidUTF8(name[:min(len(name), nameMax)], "") }

// refusal answers a message that was not taken. What the sender can mend is 4xx; 5xx asks it to come again.
func (rc *receiver) refusal(err error) *reply {
	var large *http.MaxBytesError
	var refusal *fsm.Refusal
	status, after := http.StatusServiceUnavailable, time.Second
	info := &apiv1.ErrorInfo{}
	switch {
	case errors.As(err, &large):
		status, info.Code, info.Message = http.StatusRequestEntityTooLarge, string(fsm.CodeTooLarge), fmt.Sprintf("the message exceeds the maximum of %d bytes", large.Limit)
	case errors.Is(err, webhook.ErrSignature), errors.Is(err, webhook.ErrTime):
		status, info.Code, info.Message = http.StatusUnauthorized, string(fsm.CodeInvalid), err.Error()
	case errors.Is(err, webhook.ErrIncomplete):
		status, info.Code, info.Message = http.StatusBadRequest, string(fsm.CodeInvalid), err.Error()
	default:
		info = rc.s.info(err)
		if info.GetRetryAfterMs() > 0 {
			after = time.Duration(info.GetRetryAfterMs()) * time.Millisecond
		}
	}
	if errors.As(err, &refusal) {
		switch refusal.Code {
		case fsm.CodeNotFound:
			status = http.StatusNotFound
		case fsm.CodeInvalid:
			status = http.StatusBadRequest
		case fsm.CodeWebhookPaused:
			after = pausedRetry
		}
	}
	out := &reply{status: status, code: info.GetCode(), doc: document(map[string]string{"code": info.GetCode(), "error": info.GetMessage()})}
	if status == http.StatusServiceUnavailable {
		out.retryAfter = strconv.Itoa(int(math.Ceil(after.Seconds())))
	}
	return out
}

// forward passes a message on to the leader as it is, unless it has been passed on before.
func (rc *receiver) forward(ctx context.Context, m *message, r *http.Request) *reply {
	leader, known := rc.s.h.LeaderAPI()
	if !known || m.forwarded {
		return rc.refusal(engine.ErrNotLeader)
	}
	ctx, cancel := rc.whileLeads(ctx, leader)
	defer cancel()
	var body io.Reader = bytes.NewReader(m.body)
	if m.rest {
		body = io.MultiReader(body, r.Body)
	}
	out, err := http.NewRequestWithContext(ctx, http.MethodPost, "http://"+leader+r.URL.RequestURI(), body)
	if err != nil {
		return rc.refusal(err)
	}
	out.Header = r.Header.Clone()
	for _, hop := range []string{"Connection", "Expect", "Keep-Alive", "Transfer-Encoding", "Upgrade", "Te", "Trailer"} {
		out.Header.Del(hop)
	}
	out.Header.Set(forwardedHeader, "1")
	res, err := rc.s.peers.http.Do(out)
	if err != nil {
		return rc.refusal(engine.ErrOutcomeUnknown) // the message's id is known if it was taken
	}
	defer res.Body.Close()
	doc, err := io.ReadAll(io.LimitReader(res.Body, answerMax))
	if err != nil {
		return rc.refusal(engine.ErrOutcomeUnknown)
	}
	answer := &reply{status: res.StatusCode, retryAfter: res.Header.Get("Retry-After"), doc: doc}
	if res.StatusCode == http.StatusServiceUnavailable {
		var refused struct{ Code string }
		_ = json.Unmarshal(doc, &refused)
		answer.code = refused.Code
	}
	return answer
}

// document writes an answer, of texts and truths: it cannot fail.
func document(answer any) []byte {
	doc, _ := json.Marshal(answer)
	return append(doc, '\n')
}
