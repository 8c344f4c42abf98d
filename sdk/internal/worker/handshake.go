package worker

import (
	"crypto/rand"
	"maps"
	"slices"
	"time"

	apiv1 "github.com/fanfold/fanfold/sdk/api/v1"
	"github.com/fanfold/fanfold/sdk/internal/sdkerr"
)

// handshake opens or resumes the session at the start of each link.
type handshake struct {
	session *session
	joining chan struct{} // capacity 1; full while a hello awaits its welcome
	nonce   []byte        // identifies the next session to open
	hellos  uint64        // how many have been sent
}

func newNonce() []byte {
	b := make([]byte, 16)
	rand.Read(b)
	return b
}

// rulesLabel tells the cluster that this SDK follows Assignment.V12Rules.
const rulesLabel = "fanfold.rules"

// hello builds the first message of a stream, which opens or resumes the session and lists the
// leases that the worker holds.
func (hs *handshake) hello() *apiv1.Hello {
	s := hs.session
	cfg := &s.worker.Config
	h := &apiv1.Hello{
		Namespace: s.client.Namespace(), Worker: cfg.Name, TtlMs: cfg.LeaseTTL.Milliseconds(),
		Slots: uint32(cfg.Slots), Strict: cfg.Strict, Version: cfg.Version, Signals: cfg.Signals(),
		Items: true, Isolate: true, ReportsLostLeases: true, AcceptsDrain: true, KeepsInputs: true,
		Labels: map[string]string{rulesLabel: "12"},
	}
	maps.Copy(h.Labels, cfg.Labels)
	for _, q := range slices.Sorted(maps.Keys(cfg.Queues)) {
		h.Queues = append(h.Queues, &apiv1.QueueSlots{Queue: q, Slots: uint32(cfg.Queues[q])})
	}
	for _, name := range slices.Sorted(maps.Keys(s.worker.Tasks)) {
		task := s.worker.Tasks[name]
		h.Kinds = append(h.Kinds, &apiv1.TaskKind{Name: name, Types: task.Types, Defaults: task.Defaults})
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	hs.hellos++
	h.Session = s.id
	h.Nonce = hs.nonce
	h.Sequence = hs.hellos
	h.Held = s.held()
	h.Appends = s.appends.keep(h.Held)
	return h
}

// welcome handles the leader's response to a hello. sent is a time just before the hello was sent.
func (hs *handshake) welcome(l *workLink, w *apiv1.Welcome, sent time.Time) {
	s := hs.session
	s.mu.Lock()
	defer s.mu.Unlock()
	s.link = l
	hs.resend()
	s.lease.start(w, sent)
	for _, f := range w.Drop {
		s.revoke(fenceOf(f), sdkerr.ErrLeaseLost)
	}
	if !w.Resumed {
		for f, a := range s.running { // they were leased to the previous session
			if a.batch != nil {
				a.batch.dropUnstarted()
			}
			s.revoke(f, sdkerr.ErrLeaseLost)
		}
		for f := range s.uploader.all {
			s.uploader.drop(f)
		}
		hs.nonce = newNonce()
	}
	s.scheduler.resetPrefetch(w.Resumed)
	s.log.Info("worker is connected", "session", w.Id, "resumed", w.Resumed, "dropped", len(w.Drop))
	s.id = w.Session
	s.announcer.start(w)
	s.connected = true
}

// resend queues again whatever the previous stream may have lost. Precondition: mu is held.
func (hs *handshake) resend() {
	s := hs.session
	s.shutdown.resend()
	s.reports.resend()
	s.journal.resend()
	s.oversized.retry()
	s.uploader.resend()
	s.extra.resend()
	for f, a := range s.running {
		// A new leader needs this, and the handler will not repeat it.
		if a.progress.GetAwaiting() != "" || a.progress.GetStep() != nil {
			s.sender.progress[f] = a.progress
		}
	}
}
