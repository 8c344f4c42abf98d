// Package engine (server internals) connects a leader's clients to the replicated log for one term.
// It turns requests into commands, batches commands into entries, and turns results into answers,
// task assignments and notifications. All decisions about tasks are made by the state machine. The
// package knows neither HTTP nor Raft.
//
// An Engine is created for one term and discarded with it, so nothing has to be reset when
// leadership moves. The next leader creates a new Engine, which reads sessions, leases and due
// timers from the state. Only the engine proposes, so from then on it learns of every change from
// the results of its own entries.
//
// Run is one goroutine with one select, and owns all mutable state of the term. Callers pass it
// requests through an inbox and get back slices: one completion for a message of a thousand
// commands. A goroutine, channel and timer per command would cost 2-5 us, a quarter to a half of a
// task's budget at 100,000 tasks per second on one core. Commands are marshaled once, in the
// caller's goroutine, and the loop only copies bytes.
//
//	caller: marshal -> inbox ─┐                       ┌─> answers (slice) -> caller
//	streams: reports -> inbox ┼─> Run: entry -> Log ──┼─> outbox (acks, grants, revokes) -> stream
//	waiters: ids -> inbox ────┘   (depth 2)           └─> finished jobs -> waiters
//
// Guarantees:
//
//   - A call that returns no error was committed and applied before it returned.
//   - ErrNotLeader means that nothing of the call was proposed. ErrOutcomeUnknown means that it may
//     have been, and may still commit. IDs, fencing tokens and nonces make every call safe to
//     retry.
//   - Every queue is limited. At the limit, a submission is rejected at once (ErrOverloaded, with a
//     retry hint), and a worker's stream is read more slowly.
//   - A lease never ends early: only time in which a leader serves and hears nothing counts against
//     it.
//
// # Sessions
//
// A session is attached, silent, disconnected or closed. Only an attached one gets tasks, and all
// but a closed one keep their leases. Each transition needs evidence (liveness.go, and
// docs/internals/sessions.md for the worker's side):
//
//	any -> attached                  this leader has read a request of the worker
//	attached -> silent               a term begins, a heartbeat is missing, or this node ends the stream
//	attached, silent -> disconnected the other end has closed the session's stream
//	silent -> closed                 the silence, summed over all leaders, exceeds the TTL
//	disconnected -> closed           the grace period or the TTL is over
//	any -> closed                    the worker says goodbye
package engine
