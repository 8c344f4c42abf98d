package stepfault

import (
	"context"
	"encoding/json"
	"net"
	"slices"
	"time"

	"github.com/fanfold/fanfold/dag"
	"github.com/fanfold/fanfold/fsm"
	"github.com/fanfold/fanfold/jepsen-lite/internal/appfault"
	"github.com/fanfold/fanfold/jepsen-lite/internal/diagnosis"
)

// A worker is killed in the middle of each task, and of each step of a function. Only the leader
// knows when a step starts, and only the run owns the processes. So the leader measures how long a
// step takes, waits for a share of that in a later attempt, and asks the run for the kill.
//
// The random faults can crash a long task twice, so a third crash would fail a correct application.
// The leader therefore releases the tasks of a killed worker before its session ends. A failover can
// prevent that, so it also marks the sessions that hold a task which might not survive a crash.

// phases are the shares of a step's duration after which a kill is due. It must come within
// phaseLength. A lock may be held during only a part of a step, so one that is long enough to tell
// the parts apart is also killed late and early.
var phases = []float64{0.4, 0.7, 0.1}

const phaseLength = 0.2

const (
	// minKillable is the shortest step that can be hit. The measure includes a round trip.
	minKillable = 10 * time.Millisecond
	minPhased   = 50 * time.Millisecond
	// releaseDelay lets the leader notice that a killed worker has gone, or it might dispatch the tasks
	// to it again. The session lasts for at least a second.
	releaseDelay = 200 * time.Millisecond
	// maxKillDelay limits the wait for the middle of a long step, or of one that has never finished.
	maxKillDelay = 5 * time.Second
	killTimeout  = time.Second
	// minUnsafe tells a lasting obstacle from a task that happens to have crashed before.
	minUnsafe = 3
	// refusalPause spares the leader a scan of all leases for each attempt.
	refusalPause = 200 * time.Millisecond
)

// KillRequest asks the run to kill the process that runs an attempt.
type KillRequest struct {
	Task, Step string // Step is "" unless the task is a function
	Phase      int    // 0 for the middle of the step
	// AfterSuccess asks for a kill after the step's success was committed. Phase then counts such kills.
	AfterSuccess bool
	// Missed reports that the attempt's result was on its way when its worker was killed. Such a
	// request has no further fields.
	Missed bool

	Fence    fsm.Fence
	Sequence uint64    // of the attempt's latest journal write
	Before   time.Time // later, the step may have finished
	Session  uint64
	Sessions []Session // all of the cluster
}

// Session is a worker's session.
type Session struct {
	ID        uint64
	Worker    string
	Connected bool
	Fragile   bool // a crash might fail one of its tasks
}

// KillResponse has no sessions if nothing was killed.
type KillResponse struct {
	Killed     []uint64 // sessions
	Done       bool     // the phase needs no further kill
	Fragile    bool     // the process holds a task that might not survive
	Identified bool     // the sessions are known to belong to the killed processes
}

// Obstacle is a reason why a step was not killed.
type Obstacle string

// The obstacles.
const (
	TooShort Obstacle = "too short"
	Unsafe   Obstacle = "unsafe"
)

type obstacleRecord struct {
	Task, Step string
	Obstacle   Obstacle
}

// Obstacles returns the latest obstacle to the kill of each task and step that has had one.
func (d Dir) Obstacles() map[[2]string]Obstacle {
	all := map[[2]string]Obstacle{}
	for _, r := range readLines[obstacleRecord](d, obstaclesFile) {
		all[[2]string{r.Task, r.Step}] = r.Obstacle
	}
	return all
}

// window returns the times after a step's start between which its next kill is due. Both are 0 if
// it gets none.
func (t *target) window() (from, until time.Duration) {
	if t.phase >= len(phases) {
		return 0, 0
	}
	length := t.duration()
	from = time.Duration(phases[t.phase] * float64(length))
	isLong := length == 0 || from > maxKillDelay
	switch {
	case t.phase == 0 && isLong:
		return maxKillDelay, maxKillDelay * 3 / 2
	case length < minKillable, t.phase > 0 && (isLong || length < minPhased):
		return 0, 0
	}
	return from, from + time.Duration(phaseLength*float64(length))
}

// killComesFirst reports whether a step waits for its first kill, which no other fault may displace.
// That is not so while short samples are being collected, or if the kill keeps being unsafe.
func (in *Injector) killComesFirst(t *target) bool {
	_, until := t.window()
	sampling := len(t.samples) > 0 && t.duration() == 0
	possible := until > 0 && !sampling && t.unsafe < minUnsafe
	return in.kinds.Has(appfault.Kill) && t.phase == 0 && possible
}

// armKill chooses an attempt for the step's next kill, if one is due. Precondition: mu is held.
func (b outbox) armKill(fence fsm.Fence, r *running) {
	if b.plan.Killer == "" || !b.kinds.Has(appfault.Kill) {
		return
	}
	r.delay, r.latest = r.window()
	if r.latest == 0 && r.phase == 0 {
		b.noteObstacle(r, TooShort)
	} else if r.latest > 0 && !r.armed {
		r.armed = true
		b.doomed[fence] = r
	}
}

// noteObstacle records why a step gets no kill, for the verdict. Precondition: mu is held.
func (in *Injector) noteObstacle(r *running, obstacle Obstacle) {
	if r.obstacle != obstacle {
		r.obstacle = obstacle
		in.dir.appendLine(obstaclesFile, obstacleRecord{Task: r.task, Step: r.step, Obstacle: obstacle})
	}
}

// missed has a kill tried again, because the step had ended. Precondition: mu is held.
func (in *Injector) missed(r *running) {
	q := r.killed
	r.phase = q.Phase
	go in.askKiller(KillRequest{Task: q.Task, Step: q.Step, Phase: q.Phase, Missed: true})
}

// disarm lets another attempt take the place of one. Precondition: mu is held.
func (in *Injector) disarm(fence fsm.Fence) {
	if r := in.doomed[fence]; r != nil {
		r.armed = false
		delete(in.doomed, fence)
	}
}

// dueKill returns an attempt of the worker that is in the middle of its step, or nil.
func (b outbox) dueKill() (*running, KillRequest) {
	b.mu.Lock()
	defer b.mu.Unlock()
	for fence, r := range b.doomed {
		age := time.Since(r.since)
		switch {
		case age > r.latest: // the node was busy, or the worker has gone
			b.disarm(fence)
		case age >= r.delay && r.session == b.stream.Session():
			b.disarm(fence)
			if time.Since(b.refused) < refusalPause {
				continue
			}
			return r, KillRequest{
				Task: r.task, Step: r.step, Phase: r.phase, Fence: fence, Sequence: r.sequence,
				Before: r.since.Add(r.latest), Session: r.session,
			}
		}
	}
	return nil, KillRequest{}
}

// killIfDue has the worker killed if it is in the middle of a step that needs that.
func (b outbox) killIfDue() {
	r, request := b.dueKill()
	if r == nil {
		return
	}
	var response KillResponse
	if sessions, held := b.sessions(request.Fence); held {
		request.Sessions = sessions
		response = b.askKiller(request)
	}
	b.cleanUpAfter(response)
	b.mu.Lock()
	defer b.mu.Unlock()
	if response.Done {
		r.phase = request.Phase + 1
	}
	if len(response.Killed) == 0 {
		b.refused = time.Now()
		if response.Fragile {
			r.unsafe++
		}
		if response.Fragile && r.unsafe >= minUnsafe {
			b.noteObstacle(r, Unsafe)
		}
		return
	}
	r.killed = &request
	if b.running[request.Fence] != r { // its result has arrived in the meantime
		b.missed(r)
	}
}

// cleanUpAfter releases the tasks of the workers that were killed, and forgets their stalls.
func (b outbox) cleanUpAfter(response KillResponse) {
	for _, session := range response.Killed {
		b.releaseKilled(session, response.Identified)
	}
	b.mu.Lock()
	defer b.mu.Unlock()
	for fence, s := range b.stalls {
		if slices.Contains(response.Killed, s.session) {
			b.endStall(fence)
		}
	}
}

// releaseKilled gives the tasks of a killed worker to others, without counting a crash.
func (b outbox) releaseKilled(session uint64, identified bool) {
	b.mu.Lock()
	stream := b.streams[session]
	b.mu.Unlock()
	v := b.machine.View()
	defer v.Close()
	s, err := v.Session(session)
	if err != nil || stream == nil {
		return
	}
	leases, _, _ := v.Leases(session)
	for _, g := range leases {
		// An at-most-once task was dispatched since the leader looked. A worker that was not
		// identified may have survived, as in a container.
		if g.AtMostOnce || (!identified && !g.MayOverlap) {
			continue
		}
		kind := diagnosis.Move
		if hasSlot(&s, leases, g.Fence) {
			kind = diagnosis.Kill
		}
		b.dir.recordEviction(g.Task, g.Fence, kind)
		time.AfterFunc(releaseDelay, func() {
			ctx, cancel := context.WithTimeout(context.Background(), killTimeout)
			defer cancel()
			_, _ = stream.Evict(ctx, g.Fence, g.Task) // after an error, the kill counts as a crash
		})
	}
}

// askKiller treats an error as a refusal: the run stops listening when its faults are over.
func (in *Injector) askKiller(request KillRequest) (response KillResponse) {
	p, _ := in.dir.plan()
	conn, err := net.DialTimeout("tcp", p.Killer, killTimeout)
	if err != nil {
		return response
	}
	defer conn.Close()
	_ = conn.SetDeadline(time.Now().Add(killTimeout))
	if json.NewEncoder(conn).Encode(request) == nil {
		_ = json.NewDecoder(conn).Decode(&response)
	}
	return response
}

// sessions lists the cluster's sessions, and reports whether one of them runs the attempt.
func (b outbox) sessions(lease fsm.Fence) (all []Session, held bool) {
	v := b.machine.View()
	defer v.Close()
	sessions, _ := v.Sessions() // a node that cannot read its state stops
	for _, s := range sessions {
		leases, _, _ := v.Leases(s.ID)
		held = held || hasSlot(&s, leases, lease)
		fragile := slices.ContainsFunc(leases, func(g fsm.Grant) bool {
			step := b.stepOf(b.machine, g.Task)
			return step == nil || !survivesCrash(&g, step) || endsSoon(v, g.Task.Job)
		})
		all = append(all, Session{ID: s.ID, Worker: s.Worker, Connected: !s.Away, Fragile: fragile})
	}
	return all, held
}

// hasSlot reports whether a session holds a lease, and has not just prefetched it. A worker starts
// its tasks in the order of their leases.
func hasSlot(s *fsm.SessionView, leases []fsm.Grant, lease fsm.Fence) bool {
	i := slices.IndexFunc(leases, func(g fsm.Grant) bool { return g.Fence == lease })
	if i < 0 {
		return false
	}
	earlier := uint32(0)
	for _, g := range leases[:i] {
		if g.Queue == leases[i].Queue {
			earlier++
		}
	}
	for _, q := range s.Queues {
		if q.Queue == leases[i].Queue && earlier >= q.Slots {
			return s.Shared > 0
		}
	}
	return true
}

// survivesCrash reports whether a task runs again after a kill that counts as a crash.
// A timeout can end the attempt before the cluster notices the loss, and counts as a failure.
func survivesCrash(g *fsm.Grant, step *dag.Step) bool {
	retry := step.Options.WithDefaults().Retry
	hasCrashesLeft := g.Crashes+1 < retry.CrashLimit
	isLastAttempt := g.Attempt >= g.MaxAttempts || retry.DeadlineMS > 0
	mayTimeOut := shortestTimeout(g) < ampleTimeout
	return !g.AtMostOnce && hasCrashesLeft && !(isLastAttempt && mayTimeOut)
}

// endsSoon reports whether a job or an ancestor may time out before the cluster notices a loss.
func endsSoon(v *fsm.View, id fsm.JobID) bool {
	for !id.IsZero() {
		job, err := v.Job(id)
		if err != nil {
			return false // a purged parent has no timeout
		}
		options, _ := v.Options(id)
		timeout := options.GetTimeoutMs()
		if timeout > 0 && job.CreatedMS+timeout < time.Now().Add(ampleTimeout).UnixMilli() {
			return true
		}
		id = job.PartOf
	}
	return false
}
