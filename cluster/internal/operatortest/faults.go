package operatortest

import (
	"slices"
	"time"
)

// bootInterval separates the machines that return from a common power failure, so that the first
// ones have time to draw conclusions without a leader.
const bootInterval = 6 * time.Second

// outage is a fault in effect.
type outage struct {
	node      *node
	began     time.Time
	notBefore time.Time
	until     int  // the value of run.finished at which it may end
	scheduled bool // it ends at notBefore, whatever the cluster does
}

// inject fails the machine that has the fault's role, or a random one if none that runs has it.
func (r *run) inject(f Fault, leader, subject *node) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.ctx.Err() != nil {
		return
	}
	candidates := filter(r.nodes, func(n *node) bool { return n.running && !n.failed })
	switch {
	case len(candidates) == 0:
		r.logf("FAULT: none, because no node is running")
	case f.Victim == Everyone:
		for _, n := range candidates {
			r.failMachine(n, f)
		}
		r.scheduleBoots(time.Now().Add(f.Duration))
	case f.Victim == Leader && slices.Contains(candidates, leader):
		r.failMachine(leader, f)
	case f.Victim == Subject && slices.Contains(candidates, subject):
		r.failMachine(subject, f)
	default:
		r.failMachine(oneOf(r.random, candidates...), f)
	}
}

// scheduleBoots ends all outages, one after another. Half of the time, the two machines that know
// least of each other come first: the one that was down longest, and the newest.
func (r *run) scheduleBoots(first time.Time) {
	order := slices.Clone(r.outages)
	slices.Reverse(order[1:])
	if r.random.IntN(2) == 0 {
		r.random.Shuffle(len(order), func(i, j int) { order[i], order[j] = order[j], order[i] })
	}
	for turn, o := range order {
		o.notBefore = first.Add(time.Duration(turn) * bootInterval)
		o.until = r.finished
		o.scheduled = true
	}
}

func (r *run) failMachine(n *node, f Fault) {
	r.checkExit(n) // the fault would hide it
	r.logf("FAULT: %s of %s", f.Kind, n.id)
	r.must(n.machine.Fail(f.Kind))
	n.failed = true
	if f.Kind == Kill || f.Kind == PowerLoss {
		n.running = false
	}
	now := time.Now()
	o := &outage{node: n, began: now, notBefore: now.Add(f.Duration), until: r.finished + f.Procedures}
	r.outages = append(r.outages, o)
}

// repairMachines ends the outages that are due. The caller holds mu.
func (r *run) repairMachines() {
	for {
		at := slices.IndexFunc(r.outages, r.isDue)
		if at < 0 {
			return
		}
		n := r.outages[at].node
		r.outages = slices.Delete(r.outages, at, at+1)
		r.logf("REPAIR: %s", n.id)
		r.must(n.machine.Repair())
		n.failed = false
		if n.enabled && !n.running {
			r.launch(n)
		}
	}
}

func (r *run) isDue(o *outage) bool {
	newest := r.outages[len(r.outages)-1]
	switch {
	case time.Now().Before(o.notBefore):
		return false
	case o.scheduled:
		return true
	case !hasMajority(r.nodes):
		return o == newest // an older one goes on missing procedures, if the majority can spare it
	case !r.jobs.servedSince(newest.began):
		return false
	}
	return r.finished >= o.until || r.action.needs == o.node
}
