package api

import (
	"context"

	"github.com/fanfold/fanfold/cluster/internal/api/convert"
	"github.com/fanfold/fanfold/engine"
	"github.com/fanfold/fanfold/fsm/fsmpb"
	apiv1 "github.com/fanfold/fanfold/sdk/api/v1"
)

// submitKeys finds the jobs of a request that share a unique key, and so must keep their order.
type submitKeys struct {
	first   map[scopedKey]int // the position of each key's first job
	repeats map[int]int       // from the position of a later job to that of the first
}

// scopedKey has a key's scope, because a client puts the jobs of unrelated callers into a request.
type scopedKey struct{ namespace, workflow, sharedScope, key string }

// add notes a valid job. Those that share a derived key have equal inputs, and need no order.
func (k *submitKeys) add(position int, namespace string, j *apiv1.Job, graphs *graphCache) {
	u := j.GetOptions().GetUnique()
	if u.GetKey() == "" || u.GetDerived() {
		return
	}
	key := scopedKey{namespace: namespace, sharedScope: u.GetSharedScope(), key: u.GetKey()}
	if key.sharedScope == "" {
		graph, _ := graphs.lookup(j.GetGraph())
		key.workflow = graph.name
	}
	if k.first == nil {
		k.first = map[scopedKey]int{}
		k.repeats = map[int]int{}
	}
	if first, found := k.first[key]; found {
		k.repeats[position] = first
	} else {
		k.first[key] = position
	}
}

// of returns a number that only the jobs of one key share.
func (k *submitKeys) of(position int) int {
	if first, found := k.repeats[position]; found {
		return first
	}
	return position
}

// submitInOrder submits the jobs of req that have no error in res yet, and completes res.
func (s *server) submitInOrder(
	ctx context.Context, eng *engine.Engine, req *apiv1.SubmitJobsRequest, messages []submitted, keys *submitKeys,
	res *apiv1.SubmitJobsResponse,
) error {
	var all []engine.Submission
	var results []*apiv1.SubmitResult
	for i, r := range res.Results {
		if r.Error != nil {
			continue
		}
		job := &messages[i].job
		var signal *fsmpb.SendSignal
		if q := req.Jobs[i].GetSignal(); q != nil {
			signal = s.signalWithStart(ctx, q, job, r.Id)
		}
		all = append(all, engine.Submission{Job: job, Signal: signal, Key: keys.of(i)})
		results = append(results, r)
	}
	answers, index, err := eng.SubmitInOrder(ctx, all)
	if err != nil {
		return err
	}
	res.Index = index
	for k, a := range answers {
		r := results[k]
		if a.Refusal != nil {
			r.Error = s.errorInfo(a.Refusal)
			continue
		}
		r.Id = a.Job.String()
		r.Existing = a.Existing
		if all[k].Signal.GetRequest() {
			r.Request = convert.FormatRequestID(a.Request)
		}
	}
	return nil
}
