package apiclient

import (
	"context"
	"errors"
	"fmt"
	"net/http/httptrace"
	"sync/atomic"

	"connectrpc.com/connect"

	"github.com/fanfold/fanfold/cmd/fanfold/internal/exit"
	apiv1 "github.com/fanfold/fanfold/sdk/api/v1"
	"github.com/fanfold/fanfold/sdk/api/v1/apiv1connect"
	"github.com/fanfold/fanfold/sdk/api/wire"
)

// Submit submits a job that has an ID. If it fails and the job may exist, the error says how to
// repeat the command, since another invocation would generate another ID.
func (c *Client) Submit(ctx context.Context, job *apiv1.Job) (*apiv1.SubmitResult, error) {
	request := &apiv1.SubmitJobsRequest{Jobs: []*apiv1.Job{job}}
	var results []*apiv1.SubmitResult
	unknown := false
	err := c.unary(ctx, 0, func(ctx context.Context, api apiv1connect.FanfoldClient) error {
		var connected atomic.Bool
		trace := &httptrace.ClientTrace{GotConn: func(httptrace.GotConnInfo) { connected.Store(true) }}
		response, err := api.SubmitJobs(httptrace.WithClientTrace(ctx, trace), request)
		if err == nil {
			results = response.GetResults()
		} else if connected.Load() && leavesOutcomeUnknown(err) {
			unknown = true
		}
		return err
	})
	if err == nil {
		if len(results) != 1 {
			return nil, fmt.Errorf("the cluster returned %d results for one job", len(results))
		}
		info := results[0].GetError()
		if info == nil {
			return results[0], nil
		}
		// A node looks for the job of an earlier try before it rejects this one.
		unknown = info.GetCode() == "OUTCOME_UNKNOWN"
		err = Refused(info)
	}
	if !unknown {
		return nil, err
	}
	advice := "--id " + job.Id
	if job.Key != "" {
		advice = "the same --key"
	} else if job.GetOptions().GetUnique() != nil {
		advice += "; if the unique key returned another job, a repeat can still create one: " +
			"only --key on the first call prevents that"
	}
	code, _ := exit.Of(err)
	return nil, exit.With(code, "to avoid a second job, repeat the command with "+advice,
		fmt.Errorf("the outcome is unknown, and job %s may exist: %w", job.Id, err))
}

// leavesOutcomeUnknown reports whether a request that was sent may have had its effect.
func leavesOutcomeUnknown(err error) bool {
	if info := wire.ErrorInfo(err); info != nil {
		return info.GetCode() == "OUTCOME_UNKNOWN"
	}
	if busy := wire.BusyOf(err); busy != nil {
		return busy.Unknown
	}
	return transient(err) || errors.Is(err, context.Canceled) || connect.CodeOf(err) == connect.CodeDeadlineExceeded
}
