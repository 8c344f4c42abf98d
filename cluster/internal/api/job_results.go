package api

import (
	"github.com/fanfold/fanfold/cluster/internal/resourcelimit"
	"github.com/fanfold/fanfold/fsm"
	apiv1 "github.com/fanfold/fanfold/sdk/api/v1"
)

// resultsSize returns the bytes of the results that the notifications include.
func resultsSize(jobs []fsm.Finished) (size int) {
	for _, j := range jobs {
		doc, _ := j.Result()
		size += len(doc)
	}
	return size
}

// resultBatcher groups results into messages of about target bytes.
type resultBatcher struct {
	stream  resultSender
	turn    resourcelimit.Turn // for reading the results of one message
	target  int
	results []*apiv1.JobResult
	size    int
}

func (s *server) newResultBatcher(stream resultSender) *resultBatcher {
	return &resultBatcher{stream: stream, turn: s.cfg.Memory.NewTurn(), target: s.messageBytes()}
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
	o.turn.End()
	if len(o.results) == 0 {
		return nil
	}
	msg := &apiv1.AwaitJobsResponse{Results: o.results}
	o.results, o.size = nil, 0
	return o.stream.Send(msg)
}
