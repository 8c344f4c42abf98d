package sdk

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/fanfold/fanfold/sdk/internal/conn"
)

// submitInOrder is submitConcurrently for jobs that share a unique key. Requests that are in flight
// together, or that are retried, can overtake each other. So it sends the jobs in parts that fit
// one request, each after the one before has its results. The leader keeps the order in a request.
func (c *Client) submitInOrder(ctx context.Context, all []*submission, prepare func(int) *submission) error {
	const framing = 8 // of a job in a request
	prepared := 0
	for from := 0; from < len(all); {
		end := from
		for size := 0; end < min(len(all), from+maxBatch); end++ {
			if end == prepared {
				all[end] = prepare(end)
				prepared++
			}
			size += all[end].job.SizeVT() + framing
			if end > from && size > conn.MaxRequest {
				break
			}
			if all[end].failedTemporarily() { // in its upload
				end++
				break
			}
		}
		part := all[from:end]
		err := c.submitPart(ctx, part)
		if i := slices.IndexFunc(part, (*submission).failedTemporarily); err == nil && i >= 0 && end < len(all) {
			err = fmt.Errorf("jobs %d to %d were not sent, because they must follow job %d: %w",
				end, len(all)-1, from+i, part[i].err)
		}
		if err != nil {
			abandon(all[from:], err)
			return err
		}
		from = end
	}
	return nil
}

// submitPart sends in one request the submissions that have not failed yet, and waits for them.
func (c *Client) submitPart(ctx context.Context, part []*submission) error {
	var ready []*submission
	for _, p := range part {
		if p.err == nil {
			p.ordered = true
			ready = append(ready, p)
		}
	}
	if len(ready) == 0 {
		return nil
	}
	call := c.submits.begin(ctx, len(ready))
	defer call.end()
	call.send(ready)
	return call.wait(ready)
}

// failedTemporarily reports whether the caller may want to submit the same job again.
func (p *submission) failedTemporarily() bool {
	if !p.finished.Load() || p.err == nil {
		return false
	}
	return isAny(p.err, ErrOverloaded, ErrOverBudget, ErrQueueDraining, ErrNoLeader, ErrDenied) || p.outcomeUnknown()
}

func isAny(err error, kinds ...error) bool {
	return slices.ContainsFunc(kinds, func(kind error) bool { return errors.Is(err, kind) })
}

// maySplit reports whether all[:n] and all[n:] may go into different requests.
func maySplit(all []*submission, n int) bool {
	return n == 0 || n == len(all) || !all[n].ordered || all[n].call != all[n-1].call
}

// middle returns the position nearest to the middle at which a request may be split, or 0.
func middle(all []*submission) int {
	for n := len(all) / 2; n > 0; n-- {
		if maySplit(all, n) {
			return n
		}
		if maySplit(all, len(all)-n) {
			return len(all) - n
		}
	}
	return 0
}
