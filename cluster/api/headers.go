package api

import (
	"net/http"

	"github.com/fanfold/fanfold/fsm/fsmpb"
	apiv1 "github.com/fanfold/fanfold/sdk/api/v1"
)

const (
	headersMax     = 32
	headersByteMax = 8 << 10
)

// fillHeaders checks a job's headers: they go with every one of its assignments.
func fillHeaders(out *fsmpb.JobOptions, o *apiv1.JobOptions) error {
	if len(o.GetHeaders()) > headersMax {
		return tooLarge("the job has %d headers; the maximum is %d: put the data in its input", len(o.GetHeaders()), headersMax)
	}
	size := 0
	for k, v := range o.GetHeaders() {
		if k == "" || len(k) > nameMax {
			return invalid("header %.64q: the name must be 1 to %d bytes", k, nameMax)
		}
		size += len(k) + len(v)
	}
	if size > headersByteMax {
		return tooLarge("the job's headers total %d bytes; the maximum is %d: put the data in its input", size, headersByteMax)
	}
	out.Headers = o.GetHeaders()
	return nil
}

// traced keeps the caller's trace (W3C Trace Context) with the job that a call submits, where its handlers go on with it. A call with
// several jobs is a client's own, that sends those of many callers together.
func traced(call http.Header, q *apiv1.SubmitJobsRequest) {
	parent := call.Get("traceparent")
	if parent == "" || len(parent) > nameMax || len(q.GetJobs()) != 1 {
		return
	}
	job := q.GetJobs()[0]
	if _, ok := job.GetOptions().GetHeaders()["traceparent"]; ok || len(job.GetOptions().GetHeaders()) >= headersMax-1 {
		return
	}
	if job.Options == nil {
		job.Options = new(apiv1.JobOptions)
	}
	if job.Options.Headers == nil {
		job.Options.Headers = map[string]string{}
	}
	job.Options.Headers["traceparent"] = parent
	if state := call.Get("tracestate"); state != "" && len(state) <= 512 {
		job.Options.Headers["tracestate"] = state
	}
}
