package inbound

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"math"
	"net/http"
	"strconv"
	"strings"
	"time"

	"github.com/oklog/ulid/v2"

	"github.com/fanfold/fanfold/cluster/internal/api/authz"
	"github.com/fanfold/fanfold/cluster/internal/api/convert"
	"github.com/fanfold/fanfold/cluster/internal/reqlimit"
	"github.com/fanfold/fanfold/engine"
	"github.com/fanfold/fanfold/fsm"
	"github.com/fanfold/fanfold/fsm/fsmpb"
	apiv1 "github.com/fanfold/fanfold/sdk/api/v1"
	"github.com/fanfold/fanfold/sdk/webhook"
)

// message is a webhook that is being received.
type message struct {
	namespace, source string
	body              []byte
	oversized         bool     // the body exceeds the source's limit, and the rest is unread
	release           []func() // of the slots that its body holds
	forwarded         bool     // another node forwarded it, and does the retrying
	began             time.Time
	receivedAt        time.Time // by Config.Now, for checking the signature's timestamp
	job               fsm.JobID // the same for every retry
}

const (
	// receiveMax limits the webhooks that a node processes at once, and separately the bodies over
	// smallBody that it holds. Further ones wait, or are told to retry.
	receiveMax = 64
	// receiveTimeout limits the time to read and commit one webhook.
	receiveTimeout = 30 * time.Second
	// unknownMax limits the body for a source that this node does not know.
	unknownMax = 1 << 20
	// responseMax limits the leader's response to a forwarded request.
	responseMax = 64 << 10
	// pausedRetry is the Retry-After for a paused source.
	pausedRetry = time.Minute
)

// receiver serves POST /hooks/{namespace}/{source}. It verifies a webhook on the leader, and
// responds when the resulting job or signal is committed.
type receiver struct {
	cfg    Config
	room   *reqlimit.Slots // for messages that have been read, so that a stalled sender holds none
	medium *reqlimit.Slots // for bodies over smallBody, shared out by source
	large  *reqlimit.Slots // for bodies over largeBody, likewise
	held   HoldBudget
}

// NewWebhookHandler returns the handler of incoming webhooks. It takes the source from the route's
// wildcards {namespace} and {source}, or else from the query.
func NewWebhookHandler(cfg Config) http.Handler {
	return &receiver{
		cfg: cfg, room: reqlimit.NewSlots(receiveMax), medium: reqlimit.NewSlots(receiveMax), large: reqlimit.NewSlots(largeBodies()),
	}
}

// receipt is the response body for an accepted webhook.
type receipt struct {
	Job       string `json:"job,omitempty"`
	Duplicate bool   `json:"duplicate,omitempty"` // it had been received before
	Ignored   string `json:"ignored,omitempty"`   // why it created no job
	Signal    string `json:"signal,omitempty"`    // the signal that it became; Job is the receiver, if any yet
}

// reply is the response to the sender.
type reply struct {
	status     int
	code       string // the error code of a rejection
	retryAfter string
	doc        []byte
}

func (rc *receiver) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	ctx, cancel := context.WithTimeout(r.Context(), receiveTimeout)
	defer cancel()
	_ = http.NewResponseController(w).SetReadDeadline(time.Now().Add(receiveTimeout))
	m := &message{
		began: time.Now(), receivedAt: rc.cfg.Now(), job: fsm.JobID(ulid.Make()),
		forwarded: r.Header.Get(authz.ForwardedHeader) != "",
	}
	m.namespace, m.source = sourceName(r)
	answer := rc.process(ctx, m, r)
	if m.oversized {
		_, _ = io.CopyN(io.Discard, r.Body, drainMax)
	}
	answer.write(w)
}

// process reads a webhook and handles it. It holds no slot when it returns.
func (rc *receiver) process(ctx context.Context, m *message, r *http.Request) *reply {
	defer func() {
		m.body = nil
		for _, release := range m.release {
			release()
		}
	}()
	if refused := rc.read(ctx, m, r); refused != nil {
		return refused
	}
	if m.oversized { // a follower passes on the rest of the body, which may stall
		return rc.try(ctx, m, r)
	}
	// Each message counts as a caller of its own, so that one source can use all slots.
	leave, ok := rc.acquire(ctx, rc.room, string(m.job[:]), m, !m.forwarded)
	if !ok {
		return rc.overloaded()
	}
	defer leave()
	return rc.tryWithRetries(ctx, m, r, leave)
}

func (rc *receiver) overloaded() *reply {
	return rc.reject(&engine.OverloadedError{What: "webhook receiver", RetryAfter: time.Second})
}

func (a *reply) write(w http.ResponseWriter) {
	w.Header().Set("Content-Type", "application/json")
	if a.retryAfter != "" {
		w.Header().Set("Retry-After", a.retryAfter)
	}
	w.WriteHeader(a.status)
	_, _ = w.Write(a.doc)
}

// read reads the body up to the source's size limit. An unknown source is not rejected here,
// because this node may be behind the leader.
func (rc *receiver) read(ctx context.Context, m *message, r *http.Request) (refused *reply) {
	limit, caller := unknownMax, ""
	if source, err := rc.source(m.namespace, m.source); err == nil {
		limit, caller = int(source.MaxBytes), m.namespace+" "+m.source
	}
	for _, stage := range []struct {
		slots *reqlimit.Slots
		upTo  int
	}{{nil, smallBody}, {rc.medium, largeBody}, {rc.large, limit}} {
		body, upTo := bytes.NewBuffer(m.body), min(stage.upTo, limit)
		if stage.slots != nil {
			release, ok := rc.acquire(ctx, stage.slots, caller, m, !m.forwarded || stage.slots == rc.large)
			if !ok {
				m.oversized = true
				return rc.overloaded()
			}
			m.release = append(m.release, release)
			body.Grow(int(min(max(r.ContentLength, 0), int64(upTo))) + bytes.MinRead)
		}
		if _, err := body.ReadFrom(io.LimitReader(r.Body, int64(upTo+1-body.Len()))); err != nil {
			return rc.reject(fmt.Errorf("%w: the body is truncated: %w", webhook.ErrIncomplete, err))
		}
		m.body, m.oversized = body.Bytes(), body.Len() > limit
		if m.oversized || body.Len() <= upTo {
			break
		}
	}
	return nil
}

// try processes the webhook on this node if it leads, and forwards it otherwise.
func (rc *receiver) try(ctx context.Context, m *message, r *http.Request) *reply {
	eng, leading := rc.cfg.Node.Leading()
	if !leading {
		return rc.forward(ctx, m, r)
	}
	answer, err := rc.receive(ctx, eng, m, r.Header)
	if err != nil {
		return rc.reject(err)
	}
	status := http.StatusAccepted
	if answer.Ignored != "" || answer.Duplicate {
		status = http.StatusOK
	}
	return &reply{status: status, doc: jsonLine(answer)}
}

// receive verifies a webhook and turns it into a job or a signal.
func (rc *receiver) receive(ctx context.Context, eng *engine.Engine, in *message, h http.Header) (*receipt, error) {
	if err := eng.CheckRunning(); err != nil {
		return nil, err
	}
	if r := eng.Refuses(); r != nil {
		return nil, r
	}
	source, err := rc.source(in.namespace, in.source)
	if err != nil {
		return nil, err
	}
	if in.oversized || len(in.body) > int(source.MaxBytes) {
		return nil, &http.MaxBytesError{Limit: int64(source.MaxBytes)}
	}
	m, err := webhook.Verify(source.Scheme, h, in.body, source.Secrets, in.receivedAt,
		time.Duration(source.ToleranceMS)*time.Millisecond)
	if err != nil {
		return nil, err
	}
	payload, err := ParsePayload(h, in.body)
	switch {
	case err != nil:
		return nil, err
	case source.Paused:
		return nil, convert.Refuse(fsm.CodeWebhookPaused, "this source is paused: retry later")
	case !MatchesFilter(source, m.Event, payload):
		return &receipt{Ignored: fmt.Sprintf("this source ignores events of type %q", m.Event)}, nil
	case len(m.ID) > convert.NameMax:
		return nil, convert.Invalid("the message ID is %d bytes; the maximum is %d", len(m.ID), convert.NameMax)
	}
	c := &fsmpb.ReceiveWebhook{
		Namespace: in.namespace, Source: in.source, Delivery: m.ID, Job: in.job[:], Event: truncated(m.Event),
		Bare: source.Signal != "",
	}
	if c.Bare && len(payload) > convert.InlineMax {
		return nil, &http.MaxBytesError{Limit: convert.InlineMax}
	} else if c.Bare {
		c.Input = &fsmpb.Value{Inline: payload}
	} else if c.Input, err = convert.StoreValue(engine.For(ctx, in.namespace), eng,
		envelope(in.source, m, in.receivedAt, payload)); err != nil {
		return nil, err
	}
	id, existing, err := eng.ReceiveWebhook(ctx, c)
	if err != nil {
		return nil, err
	}
	if c.Bare {
		out := &receipt{Signal: source.Signal, Duplicate: existing}
		if !id.IsZero() {
			out.Job = id.String()
		}
		return out, nil
	}
	return &receipt{Job: id.String(), Duplicate: existing && id != in.job}, nil
}

// sourceName returns the source that a request addresses; see webhook.Path.
func sourceName(r *http.Request) (ns, name string) {
	if r.PathValue("source") != "" {
		return r.PathValue("namespace"), r.PathValue("source")
	}
	q := r.URL.Query()
	return cmp.Or(q.Get("namespace"), convert.DefaultNamespace), q.Get("source")
}

func (rc *receiver) source(ns, name string) (*fsm.SourceView, error) {
	v := rc.cfg.Node.Machine().View()
	defer v.Close()
	source, err := v.Source(ns, name)
	if errors.Is(err, fsm.ErrNotFound) {
		return nil, convert.Refuse(fsm.CodeNotFound,
			fmt.Sprintf("no webhook source %q in namespace %q", truncated(name), truncated(ns)))
	}
	return source, err
}

// envelope builds the job's input, an sdk.WebhookEvent. The payload is copied without re-encoding.
func envelope(source string, m webhook.Message, now time.Time, payload []byte) []byte {
	head, _ := json.Marshal(struct { // cannot fail for strings and a number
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

func truncated(name string) string {
	return strings.ToValidUTF8(name[:min(len(name), convert.NameMax)], "")
}

// reject builds the response to a rejected webhook: 4xx if the sender must fix something, and 503
// if it should retry.
func (rc *receiver) reject(err error) *reply {
	var large *http.MaxBytesError
	status, after := http.StatusServiceUnavailable, time.Second
	info := &apiv1.ErrorInfo{}
	switch {
	case errors.As(err, &large):
		status = http.StatusRequestEntityTooLarge
		info.Code = string(fsm.CodeTooLarge)
		info.Message = fmt.Sprintf("the message exceeds the maximum of %d bytes", large.Limit)
	case errors.Is(err, webhook.ErrSignature), errors.Is(err, webhook.ErrTime):
		status = http.StatusUnauthorized
		info.Code = string(fsm.CodeInvalid)
		info.Message = err.Error()
	case errors.Is(err, webhook.ErrIncomplete):
		status = http.StatusBadRequest
		info.Code = string(fsm.CodeInvalid)
		info.Message = err.Error()
	default:
		info = rc.cfg.ErrorInfo(err)
		if info.GetRetryAfterMs() > 0 {
			after = time.Duration(info.GetRetryAfterMs()) * time.Millisecond
		}
	}
	if refusal, ok := errors.AsType[*fsm.Refusal](err); ok {
		switch refusal.Code {
		case fsm.CodeNotFound:
			status = http.StatusNotFound
		case fsm.CodeInvalid:
			status = http.StatusBadRequest
		case fsm.CodeWebhookPaused:
			after = pausedRetry
		}
	}
	out := &reply{
		status: status, code: info.GetCode(), doc: jsonLine(map[string]string{"code": info.GetCode(), "error": info.GetMessage()}),
	}
	if status == http.StatusServiceUnavailable {
		out.retryAfter = strconv.Itoa(int(math.Ceil(after.Seconds())))
	}
	return out
}

// forward sends a webhook to the leader unchanged, unless it has already been forwarded.
func (rc *receiver) forward(ctx context.Context, m *message, r *http.Request) *reply {
	leader, known := rc.cfg.Node.LeaderAPI()
	if !known || m.forwarded {
		return rc.reject(engine.ErrNotLeader)
	}
	ctx, cancel := rc.whileLeads(ctx, leader)
	defer cancel()
	var body io.Reader = bytes.NewReader(m.body)
	if m.oversized {
		body = io.MultiReader(body, r.Body)
	}
	out, err := http.NewRequestWithContext(ctx, http.MethodPost, "http://"+leader+r.URL.RequestURI(), body)
	if err != nil {
		return rc.reject(err)
	}
	out.Header = r.Header.Clone()
	for _, hop := range []string{"Connection", "Expect", "Keep-Alive", "Transfer-Encoding", "Upgrade", "Te", "Trailer"} {
		out.Header.Del(hop)
	}
	out.Header.Set(authz.ForwardedHeader, "1")
	res, err := rc.cfg.Client.Do(out)
	if err != nil {
		return rc.reject(engine.ErrOutcomeUnknown) // a retry is deduplicated by the message ID
	}
	defer res.Body.Close()
	doc, err := io.ReadAll(io.LimitReader(res.Body, responseMax))
	if err != nil {
		return rc.reject(engine.ErrOutcomeUnknown)
	}
	answer := &reply{status: res.StatusCode, retryAfter: res.Header.Get("Retry-After"), doc: doc}
	if res.StatusCode == http.StatusServiceUnavailable {
		var refused struct{ Code string }
		_ = json.Unmarshal(doc, &refused)
		answer.code = refused.Code
	}
	return answer
}

// jsonLine encodes a response body. It cannot fail for strings and booleans.
func jsonLine(answer any) []byte {
	doc, _ := json.Marshal(answer)
	return append(doc, '\n')
}
