// Package dispatch decides which worker runs which task next. It is a part of the replicated state
// machine: while a Raft log entry is applied, other packages tell the Dispatcher which tasks have
// become runnable and which slots have become free, and Dispatch then matches the two.
// docs/internals/scheduling.md gives an overview.
//
// # Terms
//
// An entry is a Raft log entry. The tasks that wait:
//
//   - A Kind is a task name in a namespace. The Registry gives each Kind and each Queue an ID.
//   - A Lane holds the runnable tasks of one queue that have the same kind, pinned version,
//     priority and fairness key, oldest first. Its first task is its head. A task with a pinned
//     version runs only on workers of that version. One element of a lane can stand for all the
//     items of a map that have not started; that element is called a group.
//   - A lane kind is one number that combines a kind's ID, a pinned version's ID and the bit that
//     marks suspects (see below). A class is the set of lanes that differ only in their fairness
//     key. Its plain lane has the tasks without a key, and each of its keyed lanes has the tasks of
//     one key.
//   - A task's position (LanePosition) is its lane and its sequence number, which it gets when it
//     becomes runnable. A sequence number also tells the time at which it was assigned.
//   - A task's rank is that time, plus one aging period for each priority level after the first.
//     Priority 1 is the most urgent, and the period is one minute unless the queue sets another. In
//     a queue without fairness keys, the lowest rank goes first.
//   - A Partition is the state of one fairness key in one queue. Its tag grows with each grant. A
//     partition that begins to wait is raised to the queue's virtual time, which is the highest tag
//     that has been served. So a new key alternates with the busy ones, and gets no credit for
//     having been idle (fairness.go).
//   - In a queue with fairness keys, priorities age instead of tasks: the level of a priority falls
//     as its oldest task waits. The lowest level goes first, and within it the partition with the
//     lowest tag (chooseFair).
//   - A place counts only in a queue that serves started jobs first. It is the sequence number with
//     which a task's job, or a parent job, first joined that queue. It lets the second step of a job
//     overtake the first steps of the jobs that came later (started_first.go).
//
// The workers that take them:
//
//   - A Session is a worker's registration. It has a SlotGroup for each queue that it serves. A
//     slot runs one task at a time, and is either dedicated to one queue or shared by all of the
//     session's queues. A session offers the kinds that its worker can run.
//   - A grant gives a task to a session. It creates a Lease, which occupies a slot and counts in
//     concurrency limits until RemoveLease. A lease is revoked when its result is no longer wanted,
//     as when its job is canceled. It still counts then, because the worker may still be running
//     the task.
//   - A worker with short tasks may prefetch: it then holds more leases than it has slots. A range
//     is a set of prefetched items of one map that are granted together. It is split when they need
//     leases of their own.
//   - A pool is a set of sessions that can take the same tasks. It is sorted by pool rank, which
//     puts the session with the most idle slots first (pools.go).
//   - Placement is the choice of a worker for a task that has been chosen, and has nothing to do
//     with places. Equally idle workers take turns at first attempts (turns.go), and a retry avoids
//     a worker that keeps failing its kind (retry_placement.go).
//   - A suspect is a task that may have crashed its worker. It runs again in a trial, on a session
//     that is reserved as the trial's host (isolation.go).
//
// What holds tasks back, and what brings them up again:
//
//   - A Limit restricts the rate or the concurrency of grants, and a Limiter is its current count,
//     overall or for one fairness key. A pause stops the grants of a kind or a fairness key for a
//     time (pause.go). A lane whose head a limit or a pause holds back is throttled.
//   - A keyed lane that is throttled for its own key is parked: choices ignore it until a wakeup,
//     which comes at a known time or when a lease ends (wakeup.go).
//   - A queue is marked (Dispatcher.Look) when it may have both a task and a slot for it. Dispatch
//     examines only the marked queues.
//
// # Example
//
// Tenant A submits the tasks a1, a2 and a3 to the queue "mail", and then tenant B submits b1. All
// four have the same kind and priority, and the tenant is the fairness key. No worker is connected.
//
//  1. For each task, package lease calls PrepareEnqueue, stores the task's key, and calls Enqueue
//     and Look. The queue now has one class with two keyed lanes, [a1 a2 a3] and [b1]. Nothing has
//     been served, so the virtual time and both tags are 0. Dispatch finds no slot, and grants
//     nothing.
//  2. A worker with one slot connects. AddSession marks the queue, and Dispatch calls choose. The
//     tags are equal, so the older head wins, which is a1.
//  3. The dispatcher knows nothing about jobs, so it passes a1 to the Granter. That updates the
//     job, and calls Dequeue and AddLease. AddLease takes the slot, counts the grant in the limits,
//     and raises A's tag. No slot is left, so Dispatch returns, and EndEntry stores A's partition.
//  4. The worker reports a1. RemoveLease frees the slot and marks the queue, and the Dispatch of
//     the same entry chooses again. B now has the lower tag, so b1 runs before a2, although it is
//     newer.
//
// If a rate limit for each fairness key had allowed A only one task a minute, the choice in step 4
// would also have parked A's lane. NextWakeMS would then report when a2 can be granted.
//
// # Guarantees
//
// Grants depend only on the stored state: indexes, marks and wakeups are derived from it, so a
// restarted replica makes the same grants. After Dispatch, no free slot could take a waiting task
// that the limits and pauses allow. The exceptions are an entry that has made as many grants as one
// entry may, and a cluster that is paused for lack of disk space. The package is not safe for
// concurrent use, and must not import job.
package dispatch
