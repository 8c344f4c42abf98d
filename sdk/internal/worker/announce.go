package worker

import (
	"context"
	"errors"
	"slices"
	"time"

	apiv1 "github.com/fanfold/fanfold/sdk/api/v1"
	"github.com/fanfold/fanfold/sdk/api/v1/apiv1connect"
	"github.com/fanfold/fanfold/sdk/internal/sdkerr"
)

// announceRetry is the pause before a worker repeats an announcement that has failed.
const announceRetry = 10 * time.Second

// startAnnouncing announces the worker's workflows once for each session. They are not part of the
// hello, which every worker repeats after a failover. Precondition: mu is held.
func (s *session) startAnnouncing(w *apiv1.Welcome) {
	if s.announced.Swap(w.Session) != w.Session {
		go s.announce(w.Session)
	}
}

func (s *session) announce(key uint64) {
	client := s.client
	request := &apiv1.AnnounceWorkflowsRequest{Namespace: client.Namespace(), Session: key, Workflows: s.worker.Catalog()}
	warn := func(why string) {
		s.log.Warn("a workflow is not announced, so this version of it cannot be started by name", "error", why)
	}
	for s.announced.Load() == key {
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
