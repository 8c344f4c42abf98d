package engine

import "github.com/fanfold/fanfold/fsm/fsmpb"

// pendingSubmits is the set of submissions that are queued or in flight, even if their callers have
// left. A gate must not reject a retry of one, because the original may be accepted.
type pendingSubmits map[*pendingSubmit]struct{}

// repeats returns a function that reports whether a job has the ID or idempotency key of a pending
// one. It scans all pending submissions, so it is called only before a rejection.
func (f pendingSubmits) repeats() func(*fsmpb.SubmitJob) bool {
	ids, keys := map[string]bool{}, map[[2]string]bool{}
	for one := range f {
		for _, c := range one.cmds {
			if j := c.GetSubmitJob(); j != nil {
				ids[string(j.Job)] = true
				if j.Key != "" {
					keys[[2]string{j.Namespace, j.Key}] = true
				}
			}
		}
	}
	return func(j *fsmpb.SubmitJob) bool {
		return ids[string(j.Job)] || (j.Key != "" && keys[[2]string{j.Namespace, j.Key}])
	}
}

// pendingSubmit is the reply of a request that submits jobs.
type pendingSubmit struct {
	callerReply
	admission *admission
	cmds      []*fsmpb.Command
}

// track adds commands to the pending set if they are submissions, and returns the reply to use for
// them.
func (g *admission) track(cmds []*fsmpb.Command, to callerReply) reply {
	if cmds[0].GetSubmitJob() == nil {
		return to
	}
	f := &pendingSubmit{to, g, cmds}
	g.mu.Lock()
	defer g.mu.Unlock()
	g.pending[f] = struct{}{}
	return f
}

// untrack removes a reply that track returned from the pending set.
func untrack(r reply) {
	if f, ok := r.(*pendingSubmit); ok {
		f.admission.mu.Lock()
		defer f.admission.mu.Unlock()
		delete(f.admission.pending, f)
	}
}

func (f *pendingSubmit) settle(r *request, err error) {
	untrack(f)
	f.callerReply.settle(r, err)
}

// submits reports whether a request submits jobs. Clients retry those after a rejection.
func (r *request) submits() bool {
	_, is := r.reply.(*pendingSubmit)
	return is
}
