package engine

import "github.com/fanfold/fanfold/fsm/fsmpb"

// flying are the submissions that are on their way through the log, also when their callers have left: whoever repeats one of them must not be
// refused by a gate, for it may be taken.
type flying map[*flight]struct{}

// repeats tells by id and by idempotency key whether a job is on its way. It looks at all that are: it is for who would be refused otherwise.
func (f flying) repeats() func(*fsmpb.SubmitJob) bool {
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
		return ids[string(j.Job)] || j.Key != "" && keys[[2]string{j.Namespace, j.Key}]
	}
}

// flight is the submissions of a request.
type flight struct {
	callerReply
	gates *gates
	cmds  []*fsmpb.Command
}

// depart returns what is to be told the outcome of the commands.
func (g *gates) depart(cmds []*fsmpb.Command, to callerReply) reply {
	if cmds[0].GetSubmitJob() == nil {
		return to
	}
	f := &flight{to, g, cmds}
	g.mu.Lock()
	defer g.mu.Unlock()
	g.flying[f] = struct{}{}
	return f
}

func arrived(r reply) {
	if f, ok := r.(*flight); ok {
		f.gates.mu.Lock()
		defer f.gates.mu.Unlock()
		delete(f.gates.flying, f)
	}
}

func (f *flight) settle(r *request, err error) {
	arrived(f)
	f.callerReply.settle(r, err)
}

// submits reports whether a request is of jobs, whose senders come again when they are told to.
func (r *request) submits() bool {
	_, is := r.reply.(*flight)
	return is
}
