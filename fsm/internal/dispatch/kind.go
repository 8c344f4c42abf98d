package dispatch

import (
	"slices"

	"github.com/fanfold/fanfold/fsm/internal/record"
)

// Kind is a task type: a task name in a namespace.
type Kind struct {
	ID        uint32
	Namespace string
	Name      string
	Types     string // type fingerprint, only in cluster version 1; "" = unknown
	LiveSteps uint64 // its uses in the steps of unfinished jobs
	Defaults  []byte // the options that workers declared (dag.EncodeDefaults), or nil
	dirty     bool

	// These are set from VersionScopedDefaults on. A scoped worker is one whose token is limited to
	// certain queues.

	// Home is the queue in which workers run the task, or "" if none has. A scoped worker may
	// declare the task's queue only if that is in its scope.
	Home        string
	QueueScoped bool             // the queue in Defaults was declared by a scoped worker
	Scoped      []ScopedDefaults // Invariant: no queue is in two of them

	Routes []Route // oldest first; from VersionTurns on
	// RecheckMS is the latest turn that scheduleRecheck has given to a deferred retry, or 0.
	RecheckMS int64

	// The remaining fields are not stored.

	sessions uint64   // open sessions that offer it
	older    uint64   // those of them for which Session.HasOlderSDK is true
	limits   []*Limit // limits of scope TASK, by ID
	queues   []uint32 // queues that have a class of this kind, ascending

	running map[*SlotGroup]int // its leases, including revoked ones; never 0
}

// ScopedDefaults are the options that a scoped worker has declared. For steps in its queues, they
// replace those of Kind.Defaults.
type ScopedDefaults struct {
	Queues  []uint32
	Options []byte // dag.EncodeDefaults, without a queue
}

func (k *Kind) Encode() []byte {
	e := record.NewEncoder(40 + len(k.Name) + len(k.Types) + len(k.Home) + 16*len(k.Routes))
	e.Str(k.Namespace)
	e.Str(k.Name)
	e.Str(k.Types)
	e.Uint(k.LiveSteps)
	routed := len(k.Routes) > 0 || k.RecheckMS != 0
	extended := k.Home != "" || len(k.Scoped) > 0 || routed
	if k.Defaults != nil || extended {
		e.Bytes(k.Defaults)
	}
	if extended {
		e.Str(k.Home)
		e.Bool(k.QueueScoped)
		e.Uint(uint64(len(k.Scoped)))
		for _, s := range k.Scoped {
			e.Uint(uint64(len(s.Queues)))
			for _, id := range s.Queues {
				e.Uint(uint64(id))
			}
			e.Bytes(s.Options)
		}
	}
	if routed {
		encodeRoutes(&e, k.Routes)
	}
	if k.RecheckMS != 0 {
		e.Int(k.RecheckMS)
	}
	return e
}

func DecodeKind(id uint32, b []byte) *Kind {
	d := record.NewDecoder("kind", b)
	k := &Kind{ID: id, Namespace: d.Str(), Name: d.Str(), Types: d.Str(), LiveSteps: d.Uint()}
	if len(d.Rest) > 0 {
		k.Defaults = append([]byte(nil), d.Bytes()...) // nil if there are none
	}
	if len(d.Rest) > 0 {
		k.Home, k.QueueScoped = d.Str(), d.Bool()
		for n := d.Uint(); n > 0 && !d.Bad; n-- {
			var s ScopedDefaults
			for n := d.Uint(); n > 0 && !d.Bad; n-- {
				s.Queues = append(s.Queues, uint32(d.Uint()))
			}
			s.Options = slices.Clone(d.Bytes())
			k.Scoped = append(k.Scoped, s)
		}
	}
	if len(d.Rest) > 0 {
		k.Routes = decodeRoutes(d)
	}
	if len(d.Rest) > 0 {
		k.RecheckMS = d.Int()
	}
	d.End()
	return k
}

// SessionCount returns the number of open sessions that offer the kind.
func (k *Kind) SessionCount() uint64 { return k.sessions }

// HasOlderWorkers reports whether a session for which Session.HasOlderSDK is true offers the kind.
func (k *Kind) HasOlderWorkers() bool { return k.older > 0 }

// addRunning changes the number of the kind's leases that a slot group holds.
func (k *Kind) addRunning(g *SlotGroup, delta int) {
	if k.running == nil {
		k.running = make(map[*SlotGroup]int)
	}
	if n := k.running[g] + delta; n == 0 {
		delete(k.running, g)
	} else {
		k.running[g] = n
	}
}
