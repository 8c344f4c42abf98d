package worker

import "sync/atomic"

// goroutinePool runs attempts on goroutines that have run others, whose stacks have already grown.
// It needs no lock.
type goroutinePool struct {
	session *session
	work    chan *Attempt // passes an attempt to an idle goroutine
	idlers  atomic.Int32
}

// start runs an attempt, preferably on an idle goroutine.
func (p *goroutinePool) start(a *Attempt) {
	select {
	case p.work <- a:
	default:
		go p.workOn(a)
	}
}

// workOn runs a and then further attempts. It returns if there are more idle goroutines than slots.
func (p *goroutinePool) workOn(a *Attempt) {
	for {
		a.run()
		if a.next != nil {
			a, a.next = a.next, nil // unlink, so that a leaked context does not retain later attempts
			continue
		}
		if int(p.idlers.Add(1)) > p.session.scheduler.slots {
			p.idlers.Add(-1)
			return
		}
		select {
		case a = <-p.work:
			p.idlers.Add(-1)
		case <-p.session.over:
			return
		}
	}
}
