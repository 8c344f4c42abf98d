package embedded

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"os"
	"slices"
	"time"
)

// A frozen node accepts connections, and a form that was sent to it cannot be sent elsewhere. So
// each request is preceded by a probe. That costs a round trip, at the pace of people's clicks, and
// nothing while there are no visitors.

const (
	probeTimeout = 3 * time.Second
	// headStart is how long the preferred node has to respond before the others are asked too.
	headStart = 200 * time.Millisecond
	// probeInterval is the pause between probes of a node that is serving a long request.
	probeInterval = 2 * time.Second
	maxProbeBytes = 4 << 10
)

// choose returns the first candidate that is ready. If none is, it returns one that responds: the
// dashboard is needed most when there is no leader.
func (c *remote) choose(ctx context.Context, candidates []*endpoint) (*endpoint, error) {
	if err := context.Cause(c.life); err != nil {
		return nil, err
	}
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	othersWait, askOthers := context.WithTimeout(ctx, headStart)
	defer askOthers()
	type result struct {
		node  *endpoint
		ready bool
		err   error
	}
	results := make(chan result, len(candidates))
	first := max(0, slices.Index(candidates, c.preferred.Load()))
	for i, node := range candidates {
		go func() {
			if i != first {
				<-othersWait.Done()
			}
			ready, err := c.probe(ctx, node)
			results <- result{node, ready, err}
		}()
	}
	var unready *endpoint
	var failures []error
	for range candidates {
		switch r := <-results; {
		case r.ready:
			cancel() // before the others stop waiting
			return r.node, nil
		case r.err != nil:
			failures = append(failures, fmt.Errorf("%s: %w", r.node.base.Host, r.err))
		case unready == nil:
			unready = r.node
		}
		askOthers()
	}
	if unready == nil {
		return nil, errors.Join(failures...)
	}
	return unready, nil
}

// probe asks a node whether it is ready, which needs no credentials.
func (c *remote) probe(ctx context.Context, node *endpoint) (ready bool, err error) {
	ctx, cancel := context.WithTimeout(ctx, probeTimeout)
	defer cancel()
	r, err := http.NewRequestWithContext(ctx, http.MethodGet, node.base.JoinPath("readyz").String(), nil)
	if err != nil {
		return false, err
	}
	res, err := c.transport.RoundTrip(r)
	if err != nil {
		return false, err
	}
	defer res.Body.Close()
	_, _ = io.CopyN(io.Discard, res.Body, maxProbeBytes) // so that the connection can be used again
	return res.StatusCode == http.StatusOK, nil
}

// whileAlive returns a context that also ends when the node falls silent, or with Node.Close. An
// open page then reconnects to another node, instead of showing its last state forever.
func (c *remote) whileAlive(ctx context.Context, node *endpoint) context.Context {
	ctx, cancel := context.WithCancel(ctx)
	go func() {
		defer cancel()
		defer context.AfterFunc(c.life, cancel)()
		for {
			select {
			case <-ctx.Done():
				return
			case <-time.After(probeInterval):
			}
			// A node that rejects connections may be shutting down, and still finishes its requests.
			if _, err := c.probe(ctx, node); os.IsTimeout(err) {
				return
			}
		}
	}()
	return ctx
}
