package api

import (
	"github.com/fanfold/fanfold/cluster/internal/capacity"
	apiv1 "github.com/fanfold/fanfold/sdk/api/v1"
)

// resultBatcher groups results into messages of about target bytes. It has a turn of the node's
// memory while it collects a message, and none while it waits for its client.
type resultBatcher struct {
	stream  resultSender
	memory  *capacity.Memory
	hasTurn bool
	target  int
	results []*apiv1.JobResult
	size    int
}

func (s *server) newResultBatcher(stream resultSender) *resultBatcher {
	return &resultBatcher{stream: stream, memory: s.cfg.Memory, target: s.messageBytes()}
}

// takeTurn must precede the reading of a result. The turn lasts until flush or endTurn.
func (o *resultBatcher) takeTurn() {
	if !o.hasTurn {
		o.memory.TakeTurn()
		o.hasTurn = true
	}
}

func (o *resultBatcher) endTurn() {
	if o.hasTurn {
		o.hasTurn = false
		o.memory.EndTurn()
	}
}

func (o *resultBatcher) add(r *apiv1.JobResult) error {
	o.results = append(o.results, r)
	o.size += len(r.GetResult())
	if o.size <= o.target {
		return nil
	}
	return o.flush()
}

// flush ends the turn, and sends the results that have been added.
func (o *resultBatcher) flush() error {
	o.endTurn()
	if len(o.results) == 0 {
		return nil
	}
	msg := &apiv1.AwaitJobsResponse{Results: o.results}
	o.results, o.size = nil, 0
	return o.stream.Send(msg)
}
