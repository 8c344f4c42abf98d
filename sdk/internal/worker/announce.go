package worker

import (
	"context"
	"errors"
	"slices"
	"sync/atomic"
	"time"

	apiv1 "github.com/fanfold/fanfold/sdk/api/v1"
	"github.com/fanfold/fanfold/sdk/api/v1/apiv1connect"
	"github.com/fanfold/fanfold/sdk/internal/sdkerr"
)

// announceRetry is the pause before a worker repeats an announcement that has failed.
const announceRetry = 10 * time.Second

// announcer tells the cluster which workflows and tasks others can start by name.
type announcer struct {
	session   *session
	announced atomic.Uint64 // the key of the last session for which announce was started
}

// start announces the worker's workflows once for each session. They are not part of the
// hello, which every worker repeats after a failover. Precondition: mu is held.
func (an *announcer) start(w *apiv1.Welcome) {
	if an.announced.Swap(w.Session) != w.Session {
		go an.announce(w.Session)
	}
}

func (an *announcer) announce(key uint64) {
	s := an.session
	client := s.client
	request := &apiv1.AnnounceWorkflowsRequest{Namespace: client.Namespace(), Session: key}
	request.Workflows = s.worker.Catalog()
	warn := func(why string) {
		s.log.Warn("a workflow is not announced, so this version of it cannot be started by name", "error", why)
	}
	for an.announced.Load() == key {
		err := client.Call(s.life, func(ctx context.Context, api apiv1connect.FanfoldClient) error {
			res, err := api.AnnounceWorkflows(ctx, request)
			if err == nil {
				for _, warning := range res.Warnings {
					warn(warning)
				}
			}
			return err
		})
		code, _ := s.worker.Errors.RejectionCode(err)
		switch {
		case err == nil, errors.Is(err, sdkerr.ErrNotFound), errors.Is(err, sdkerr.ErrClosed):
			return
		case slices.Contains([]string{"INVALID", "TOO_LARGE", "FORBIDDEN"}, code):
			warn(err.Error())
			return
		}
		select {
		case <-s.life.Done():
			return
		case <-time.After(announceRetry):
		}
	}
}
