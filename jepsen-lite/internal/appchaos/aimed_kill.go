package appchaos

import (
	"cmp"
	"encoding/json"
	"fmt"
	"net"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/fanfold/fanfold/jepsen-lite/internal/appfault"
	"github.com/fanfold/fanfold/jepsen-lite/internal/coverage"
	"github.com/fanfold/fanfold/jepsen-lite/internal/evidence"
	"github.com/fanfold/fanfold/jepsen-lite/internal/stepfault"
)

const (
	// killPause leaves the workers time for the other faults.
	killPause = time.Second
	// extraKillPause gives the first kill of each step precedence over the further ones.
	extraKillPause = 3 * time.Second
	// maxKillTries limits the kills at a step whose result keeps arriving first.
	maxKillTries = 3
	// maxMisses ends all kills, for workers that a signal does not reach, as in `docker run`.
	maxMisses = 8
	// maxKilledSteps limits the kills in one function, which may have a step for each item.
	maxKilledSteps = 10
	// killRecovery is how long a killed task may take to run again: the default lease and a backoff.
	killRecovery = 18 * time.Second
)

// killer kills workers during or just after their tasks, when the leader asks for it. Unlike the
// leader, it remembers the kills through a failover. Its results may be read after stop.
type killer struct {
	run      *run
	listener net.Listener
	done     chan struct{}
	steps    map[taskPhase]map[string]*killedStep // by step

	misses int

	kills  []coverage.Kill
	faults []evidence.Fault
	// The latest kill of each sort. Kills after a success do not delay the others.
	latestDuring, latestAfter time.Time
	err                       error // of a restart
}

// latest returns the time of the latest kill of either sort.
func (k *killer) latest() time.Time {
	if k.latestAfter.After(k.latestDuring) {
		return k.latestAfter
	}
	return k.latestDuring
}

type taskPhase struct {
	task  string
	phase int
	after bool
}

func phaseOf(q stepfault.KillRequest) taskPhase { return taskPhase{q.Task, q.Phase, q.AfterSuccess} }

type killedStep struct {
	tries int
	hit   bool
}

func (r *run) startKiller(listener net.Listener) *killer {
	k := &killer{run: r, listener: listener, done: make(chan struct{})}
	k.steps = map[taskPhase]map[string]*killedStep{}
	go func() {
		defer close(k.done)
		for k.err == nil {
			conn, err := listener.Accept()
			if err != nil {
				return
			}
			k.serve(conn)
		}
	}()
	return k
}

func (k *killer) stop() error {
	_ = k.listener.Close()
	<-k.done
	return k.err
}

func (k *killer) serve(conn net.Conn) {
	defer conn.Close()
	_ = conn.SetDeadline(time.Now().Add(time.Second)) // the leader may be frozen
	var q stepfault.KillRequest
	if json.NewDecoder(conn).Decode(&q) != nil {
		return
	}
	respond := func(response stepfault.KillResponse) { _ = json.NewEncoder(conn).Encode(response) }
	step := k.steps[phaseOf(q)][q.Step]
	switch {
	case q.Missed && step != nil:
		step.hit = false
		if q.Phase == 0 { // a late kill often misses
			k.misses++
		}
	case q.Missed:
	case !k.wants(q):
		respond(stepfault.KillResponse{Done: true})
	case k.hasPaused(q) && k.run.workersMu.TryLock():
		defer k.run.workersMu.Unlock()
		k.kill(q, respond)
	}
}

// hasPaused reports whether enough time has passed for the next kill.
func (k *killer) hasPaused(q stepfault.KillRequest) bool {
	switch {
	case q.AfterSuccess:
		competes := k.run.kinds.Has(appfault.Kill) && time.Since(k.latestAfter) < extraKillPause
		return time.Since(k.latest()) >= killPause && !competes
	case q.Phase > 0:
		return time.Since(k.latestDuring) >= extraKillPause
	}
	return time.Since(k.latestDuring) >= killPause
}

// wants reports whether a step still needs a kill, and may have one.
func (k *killer) wants(q stepfault.KillRequest) bool {
	if k.misses >= maxMisses {
		return false
	}
	if step := k.steps[phaseOf(q)][q.Step]; step != nil {
		return !step.hit && step.tries < maxKillTries
	}
	return len(k.steps[phaseOf(q)]) < maxKilledSteps
}

// kill responds before it restarts the workers, because the leader goes on dispatching to them
// while it waits. Precondition: workersMu is held.
func (k *killer) kill(q stepfault.KillRequest, respond func(stepfault.KillResponse)) {
	r := k.run
	victims, sessions, fragile := r.victims(q, processGroup)
	if len(victims) == 0 || time.Now().After(q.Before) {
		respond(stepfault.KillResponse{Fragile: fragile})
		return
	}
	identified := slices.ContainsFunc(q.Sessions, func(s stepfault.Session) bool {
		return s.ID == q.Session && r.owner(s, processGroup) >= 0
	})
	for _, i := range victims {
		r.workers[i].signal(signalKill)
	}
	at := time.Now()
	inTime := at.Before(q.Before) // on a busy machine, this process may have had to wait
	respond(stepfault.KillResponse{Killed: sessions, Done: inTime, Identified: identified})

	phase := phaseOf(q)
	if k.steps[phase] == nil {
		k.steps[phase] = map[string]*killedStep{}
	}
	step := cmp.Or(k.steps[phase][q.Step], new(killedStep))
	k.steps[phase][q.Step] = step
	step.tries++
	step.hit = inTime
	k.record(q, sessions, at, inTime)

	var names []string
	for _, i := range victims {
		names = append(names, r.workers[i].name)
		r.workers[i].kill()
		if err := r.restartWorker(i); err != nil {
			k.err = err
		}
	}
	row := coverage.Row{Task: q.Task, Step: q.Step}
	kind := appfault.Kill
	when := "during"
	if q.AfterSuccess {
		kind = appfault.KillAfterSuccess
		when = "after"
	}
	fault := evidence.Fault{
		Nemesis: string(kind), Target: strings.Join(names, ","),
		Begin: at.Sub(r.start), End: time.Since(r.start),
		Effect: "restarted after SIGKILL " + when + " " + row.Name(),
	}
	k.faults = append(k.faults, fault)
	why := ""
	if !identified {
		why = " (all, since the worker's name does not end in its PID)"
	}
	r.noteFault(fault.Begin, fmt.Sprintf("%s %s %s %q%s", kind, fault.Target, when, row.Name(), why))
}

// record notes a kill for the pauses and the coverage.
func (k *killer) record(q stepfault.KillRequest, sessions []uint64, at time.Time, inTime bool) {
	if q.AfterSuccess {
		k.latestAfter = at
	} else {
		k.latestDuring = at
	}
	kill := coverage.Kill{Sessions: sessions, At: at}
	if inTime && q.AfterSuccess {
		kill.After = &[2]string{q.Task, q.Step}
	} else if inTime {
		kill.Fence = q.Fence
		kill.Sequence = q.Sequence
	}
	k.kills = append(k.kills, kill)
}

// trailingPID matches the end of a worker's default name, in every SDK.
var trailingPID = regexp.MustCompile(`-(\d+)$`)

// These owners of a session are not workers.
const unknown, load = -1, -2

// owner returns the index of the worker whose process has a session.
func (r *run) owner(s stepfault.Session, groupOf func(pid int) int) int {
	match := trailingPID.FindStringSubmatch(s.Worker)
	if match == nil {
		return unknown
	}
	pid, _ := strconv.Atoi(match[1])
	group := groupOf(pid)
	if r.load != nil && group == r.load.pid {
		return load
	}
	return slices.IndexFunc(r.workers, func(w *command) bool { return w.pid == group })
}

// victims returns the workers to kill for a request, and their sessions. It returns none if the
// kill has to wait. If the session's name does not reveal its process, it returns all workers.
// groupOf returns the process group of a process, or 0. Precondition: workersMu is held.
func (r *run) victims(q stepfault.KillRequest, groupOf func(pid int) int) (workers []int, sessions []uint64, fragile bool) {
	target := slices.IndexFunc(q.Sessions, func(s stepfault.Session) bool { return s.ID == q.Session })
	if target < 0 || !q.Sessions[target].Connected {
		return nil, nil, false
	}
	victim := r.owner(q.Sessions[target], groupOf)
	awake := 0
	for i, w := range r.workers {
		chosen := victim == unknown || victim == i
		// reviveWorkers has to see an exit, and a freeze has to last.
		if chosen && (!w.running() || w == r.frozen) {
			return nil, nil, false
		}
		if chosen {
			workers = append(workers, i)
		}
		if w != r.frozen {
			awake++
		}
	}
	connected := 0
	for _, s := range q.Sessions {
		process := r.owner(s, groupOf)
		if s.Connected && process != load {
			connected++
		}
		mayDie := process == victim || process == unknown || (victim == unknown && process != load)
		if mayDie && s.Fragile {
			return nil, nil, true
		}
		if mayDie && s.Connected && (process != unknown || victim == unknown) {
			sessions = append(sessions, s.ID)
		}
	}
	if connected < awake { // a worker is still starting
		return nil, nil, false
	}
	return workers, sessions, false
}
