package httpapi

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"unicode/utf8"

	apiv1 "github.com/fanfold/fanfold/sdk/api/v1"
)

const (
	// errorInvalidReport is the error type of an attempt whose report could not be used.
	errorInvalidReport = "fanfold.InvalidReport"
	// errorTimeout is the error type by which a worker reports a timeout.
	errorTimeout = "fanfold.Timeout"
)

// reportRequest leaves its reports undecoded, so that a malformed one affects no other.
type reportRequest struct {
	Session   uint64            `json:"session,string"`
	Namespace string            `json:"namespace"`
	Reports   []json.RawMessage `json:"reports"`
}

type outcome struct {
	Lease     *lease          `json:"lease"`
	Result    json.RawMessage `json:"result"`
	Blob      *blob           `json:"blob"` // instead of Result
	Error     *taskError      `json:"error"`
	Release   bool            `json:"release"`
	LeaseLost bool            `json:"leaseLost"`
	Replies   []workerReply   `json:"replies"`
}

type taskError struct {
	Type         string `json:"type"`
	Message      string `json:"message"`
	Stack        string `json:"stack"`
	Permanent    bool   `json:"permanent"`
	NoEffect     bool   `json:"noEffect"`
	RetryAfterMS int64  `json:"retryAfterMs"`

	Details json.RawMessage `json:"details"`
}

type reportResponse struct {
	Rejected []rejection `json:"rejected"`
}

type rejection struct {
	Lease   string `json:"lease"` // empty for a report without a valid one
	Code    string `json:"code"`
	Message string `json:"message"`
}

// reporter delivers the reports of one request. An attempt whose report cannot be used fails
// instead: otherwise its lease would stay valid, and the next poll would run the task again.
type reporter struct {
	h        *handler
	q        *reportRequest
	rejected []rejection
	failures []outcome // to be sent instead of unusable reports
	overload error     // the request must be repeated for a large result, which does not hold back the others
}

func (h *handler) report(ctx context.Context, q *reportRequest) (*reportResponse, error) {
	if err := checkLeases(len(q.Reports)); err != nil {
		return nil, err
	}
	r := &reporter{h: h, q: q, rejected: []rejection{}}
	var valid []outcome
	for i, doc := range q.Reports {
		o, err := parseOutcome(doc)
		switch {
		case err == nil:
			valid = append(valid, o)
		case o.Lease != nil:
			r.reject(*o.Lease, "INVALID", fmt.Sprintf("%.500v", err))
		default:
			r.rejected = append(r.rejected, rejection{Code: "INVALID", Message: fmt.Sprintf("reports[%d]: %.500v", i, err)})
		}
		q.Reports[i] = nil // o has a copy
	}
	if len(valid)+len(r.failures) == 0 && len(r.rejected) > 0 {
		return nil, invalid("%s", r.rejected[0].Message)
	}
	if err := r.send(ctx, valid, r.reject); err != nil {
		return nil, err
	}
	// These are listed as rejected already.
	if err := r.send(ctx, r.failures, func(lease, string, string) {}); err != nil {
		return nil, err
	}
	return &reportResponse{r.rejected}, r.overload
}

// parseOutcome decodes one report. With an error, it still returns the lease if that is valid.
func parseOutcome(doc json.RawMessage) (o outcome, err error) {
	if err := unmarshalStrict(doc, &o); err != nil {
		if wrong, ok := errors.AsType[*json.UnmarshalTypeError](err); ok { // its own text names Go types
			err = fmt.Errorf("%s cannot be a JSON %s; /openapi.json has its type", cmp.Or(wrong.Field, "a report"), wrong.Value)
		}
		var only struct{ Lease *lease }
		if json.Unmarshal(doc, &only) != nil {
			return outcome{}, err
		}
		return outcome{Lease: only.Lease}, err
	}
	switch hasResult := len(o.Result) > 0 && string(o.Result) != "null"; {
	case o.Lease == nil || (o.Error != nil && (o.Release || hasResult)) || (o.Release && hasResult):
		return o, errors.New("a report needs a lease, and at most one of result, error and release")
	case o.Blob != nil && (hasResult || o.Error != nil || o.Release):
		return o, errors.New("a report with a blob has no result, error or release")
	case o.LeaseLost && !o.Release:
		return o, errors.New("leaseLost requires release")
	case len(o.Replies) > 0 && (o.Error != nil || o.Release):
		return o, errors.New("replies require a result")
	case !utf8.Valid(doc): // the decoder lets it through in results
		return o, errors.New("a report must be encoded as UTF-8")
	}
	return o, nil
}

// reject lists a report as rejected, and fails its attempt unless that has ended.
func (r *reporter) reject(l lease, code, message string) {
	r.rejected = append(r.rejected, rejection{l.String(), code, message})
	if code != "STALE" && code != "CANCELED" && code != "NOT_FOUND" { // a lost upload is sent again
		failure := &taskError{Type: errorInvalidReport, Message: "the worker's report was rejected: " + message}
		r.failures = append(r.failures, outcome{Lease: &l, Error: failure})
	}
}

// send delivers outcomes in as few messages as their size allows. After an error, it is harmless to
// repeat those that were accepted.
func (r *reporter) send(ctx context.Context, outcomes []outcome, reject func(l lease, code, message string)) error {
	work, size := new(apiv1.WorkRequest), 0
	sent := make(leases)
	for i, o := range outcomes {
		report, err := r.translate(ctx, o)
		switch {
		case err == nil:
			work.Reports, size = append(work.Reports, report), size+report.SizeVT()
			sent[fenceKey{o.Lease.Index, o.Lease.Pos}] = *o.Lease
		case infoOf(err).Code == "TOO_LARGE":
			reject(*o.Lease, "TOO_LARGE", infoOf(err).Message)
		case infoOf(err).Code == "OVERLOADED":
			r.overload = err
		default:
			return err
		}
		if len(work.Reports) == 0 || (size <= smallBody && i < len(outcomes)-1) {
			continue
		}
		res, err := r.h.api.SendWork(ctx, &apiv1.SendWorkRequest{Session: r.q.Session, Namespace: r.q.Namespace, Work: work})
		if err != nil {
			return err
		}
		for _, ack := range res.Acks {
			switch l, known := sent.find(ack.Fence); {
			case ack.Accepted:
			case statuses[ack.Code] == http.StatusTooManyRequests || statuses[ack.Code] >= http.StatusInternalServerError:
				return &apiError{&apiv1.ErrorInfo{Code: ack.Code, Message: ack.Message}}
			case known:
				reject(l, ack.Code, ack.Message)
			}
		}
		work, size = new(apiv1.WorkRequest), 0
	}
	return nil
}

// translate converts an outcome, and uploads its result if that is large.
func (r *reporter) translate(ctx context.Context, o outcome) (*apiv1.Report, error) {
	report := &apiv1.Report{Fence: o.Lease.fence(), Task: o.Lease.task()}
	switch e := o.Error; {
	case e != nil:
		report.Outcome = &apiv1.Report_Failure{Failure: &apiv1.Failure{
			Permanent: e.Permanent || e.NoEffect, NoEffect: e.NoEffect,
			RetryAfterMs: e.RetryAfterMS, Timeout: e.Type == errorTimeout,
			Error: &apiv1.TaskError{Type: cmp.Or(e.Type, "Error"), Message: e.Message, Stack: e.Stack, Details: string(e.Details)},
		}}
	case o.Release:
		report.Outcome, report.LeaseLost = &apiv1.Report_Release{Release: true}, o.LeaseLost
	case o.Blob != nil:
		value := &apiv1.Value{Blob: &apiv1.Blob{Id: o.Blob.ID, Size: o.Blob.Size, Sha256: o.Blob.SHA256}}
		report.Outcome, report.Replies = &apiv1.Report_Result{Result: value}, translateReplies(o.Replies)
	default:
		value, err := r.h.value(ctx, r.q.Namespace, o.Result, true)
		if err != nil {
			return nil, err
		}
		report.Outcome, report.Replies = &apiv1.Report_Result{Result: value}, translateReplies(o.Replies)
	}
	return report, nil
}
