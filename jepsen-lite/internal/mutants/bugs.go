// Package mutants is the bug bank: mutation testing for the checkers. It plants one
// known bug at a time in Fanfold, runs the workload and nemeses that should expose it, and requires
// a checker to report the violation. It is unrelated to Jepsen's bank workload.
//
// As in package matrix, a workload with its nemeses is called a cell. The cell of a simulated bug
// is a series of simulations.
package mutants

import (
	"fmt"
	"slices"
	"strings"

	"github.com/fanfold/fanfold/jepsen-lite/internal/nemesis"
	"github.com/fanfold/fanfold/jepsen-lite/internal/runner"
)

// Bug describes a planted bug and the run that must catch it. Its patch is bugs/<name>.txt.
type Bug struct {
	Name     string
	Law      int    // number of the guarantee it breaks, in docs/internals/guarantees.md
	About    string // one-line description
	Workload string
	Nemeses  []string
	Mode     string // defaults to runner.Safety
	Clients  int    // 0 uses the run command's default
	// Simulated is set if only a power failure exposes the bug, so that it needs the simulator.
	Simulated bool
	// Caught lists invariant IDs. At least one of them must be reported as violated.
	Caught []string
}

// Bugs lists all bugs, ordered by the guarantee that they break.
var Bugs = []Bug{
	{Name: "ackbeforecommit", Law: 1, About: "a submission is acknowledged before it is committed",
		Workload: "submit", Nemeses: []string{"kill-leader"}, Caught: []string{"S1"}},
	{Name: "nofence", Law: 2, About: "a report under an expired lease is accepted",
		Workload: "lease", Nemeses: []string{"pause-worker"}, Caught: []string{"A2", "A10"}},
	{Name: "expirestale", Law: 2, About: "a new leader counts silence before its term against workers",
		Workload: "lease", Nemeses: []string{"kill-leader"}, Caught: []string{"A5"}},
	{Name: "oldfences", Law: 2, About: "a restored cluster reuses fencing tokens",
		Workload: "restore", Nemeses: []string{"transfer"}, Caught: []string{"R2"}},
	{Name: "rescue", Law: 3, About: "closing a session requeues tasks that had succeeded",
		Workload: "map-reduce", Nemeses: []string{"kill-worker"}, Caught: []string{"A4", "A10"}},
	{Name: "noparents", Law: 4, About: "a fold node runs before its last child finishes",
		Workload: "map-reduce", Nemeses: []string{"kill-worker"}, Caught: []string{"D1"}},
	{Name: "earlytimer", Law: 4, About: "a retry fires 50 ms early",
		Workload: "map-reduce", Nemeses: []string{"kill-worker"}, Caught: []string{"A8"}},
	{Name: "earlystart", Law: 4, About: "a delayed job starts 50 ms early",
		Workload: "timers", Nemeses: []string{"kill-leader"}, Caught: []string{"T1"}},
	{Name: "leaderclock", Law: 4, About: "entries carry the leader's wall clock",
		Workload: "submit", Nemeses: []string{"clock-jump"}, Caught: []string{"T3"}},
	{Name: "cancelgrants", Law: 4, About: "a canceled job's tasks stay queued",
		Workload: "dag", Nemeses: []string{"kill-worker"}, Caught: []string{"S7"}},
	{Name: "joinonce", Law: 5, About: "a duplicate result is counted twice by the fan-in",
		Workload: "map-reduce", Nemeses: []string{"kill-leader"}, Caught: []string{"D1", "D3", "D5", "D7"}},
	// Seed 1640179183 exposes it.
	{Name: "lostrun", Law: 5, About: "a missing intermediate file is read as empty",
		Workload: "files", Nemeses: []string{"kill-worker"}, Caught: []string{"D3"}},
	{Name: "freeattempt", Law: 6, About: "a lease lost with its worker is not counted",
		Workload: "lease", Nemeses: []string{"kill-worker"}, Caught: []string{"A3"}},
	{Name: "chunklost", Law: 7, About: "a failover skips the next item of each map",
		Workload: "map-reduce", Nemeses: []string{"kill-leader"}, Caught: []string{"D2", "L1"}},
	{Name: "lostwake", Law: 7, About: "tasks blocked by a concurrency limit are never woken",
		Workload: "timers", Clients: 32, Caught: []string{"L1", "D7"}},
	{Name: "twocmdcron", Law: 8, About: "a scheduled run creates two jobs",
		Workload: "timers", Nemeses: []string{"kill-leader"}, Caught: []string{"T2"}},
	{Name: "uniquefree", Law: 9, About: "a unique key is released when its job starts",
		Workload: "submit", Nemeses: []string{"kill-leader"}, Caught: []string{"S9"}},
	{Name: "throttleends", Law: 9, About: "a throttle key is released when its job finishes",
		Workload: "submit", Nemeses: []string{"kill-leader"}, Caught: []string{"S9"}},
	{Name: "fullbucket", Law: 10, About: "a failover resets rate limit counters",
		Workload: "timers", Nemeses: []string{"transfer"}, Caught: []string{"T4"}},
	{Name: "maporder", Law: 11, About: "the choice of worker depends on Go's map order",
		Workload: "submit", Nemeses: []string{"kill-one"}, Caught: []string{"X1"}},
	{Name: "indexsplit", Law: 11, About: "the applied index is not written atomically with the data",
		Workload: "submit", Nemeses: []string{"kill-one"}, Caught: []string{"X1", "X3"}},
	{Name: "doubleapply", Law: 11, About: "a restart applies the last entries again",
		Workload: "snapshot", Nemeses: []string{"kill-one"}, Caught: []string{"X1", "X3"}},
	{Name: "snapskip", Law: 11, About: "a snapshot is restored without its timers",
		Workload: "snapshot", Nemeses: []string{"kill-one"}, Caught: []string{"X1", "X4"}},
	{Name: "newtoosoon", Law: 11, About: "a new version's behavior is enabled before the upgrade is finished",
		Workload: "timers", Nemeses: []string{"upgrade"}, Caught: []string{"X1", "X4"}},
	{Name: "staleread", Law: 12, About: "any node serves linearizable reads from its local state",
		Workload: "register", Nemeses: []string{"pause-leader"}, Caught: []string{"C1"}},
	{Name: "sharedverify", Law: 12, About: "a leader confirms its leadership only once",
		Workload: "register", Nemeses: []string{"pause-leader"}, Caught: []string{"C1"}},
	{Name: "oldanswers", Law: 12, About: "leadership is confirmed by replies to older heartbeats",
		Workload: "register", Nemeses: []string{"suspend-leader"}, Caught: []string{"C1", "C2"}},
	{Name: "unknownpending", Law: 13, About: "an unknown job is reported as running",
		Workload: "register", Nemeses: []string{"pause-leader"}, Caught: []string{"C1"}},
	{Name: "keyfirst", Law: 13, About: "a rejected submission keeps its idempotency key",
		Workload: "submit", Nemeses: []string{"kill-leader"}, Caught: []string{"S10"}},
	{Name: "ackbeforefsync", Law: 14, About: "an entry counts as durable before it is synced", Simulated: true, Caught: []string{"S1", "X2", "L1", "L5"}},
	{
		Name: "aheadofdisk", Law: 14, About: "a leader applies entries that its own disk does not have yet",
		Simulated: true, Caught: []string{"S1", "S2", "X1", "X2", "L5"},
	},
	{Name: "swallowerror", Law: 14, About: "a log write error is ignored",
		Workload: "submit", Nemeses: []string{"disk-error"}, Caught: []string{"S1", "X2", "L1", "L5"}},
	{Name: "trustcache", Law: 14, About: "after a failed sync, data read from the page cache counts as durable",
		Workload: "submit", Nemeses: []string{"fsync-fails"}, Caught: []string{"X7", "S1", "X2", "X3"}},
	{Name: "restless", Law: 14, About: "the leader transfers leadership every 3 s", Workload: "submit", Mode: runner.Quiet, Caught: []string{"L2"}},
	{Name: "signaltwice", Law: 15, About: "signal keys are not deduplicated",
		Workload: "signals", Nemeses: []string{"kill-leader"}, Caught: []string{"S11"}},
	{Name: "pauseends", Law: 16, About: "a paused job resumes when another task becomes ready",
		Workload: "rounds", Nemeses: []string{"kill-worker"}, Caught: []string{"S12"}},
	{Name: "deafrelay", Law: 66, About: "after a change of leader, a follower's relay discards awaited job IDs",
		Workload: "submit", Nemeses: []string{"transfer-idle"}, Caught: []string{"L7"}},
	{Name: "nokeepalive", Law: 66, About: "Await does not notice that its connection has gone silent",
		Workload: "submit", Nemeses: []string{"silence-one"}, Caught: []string{"L7"}},
	{Name: "removaldenies", Law: 66, About: "the calls that a removed node forwards are denied",
		Workload: "submit", Nemeses: []string{"remove-node"}, Caught: []string{"L7"}},
}

// Find returns the bugs with the given names, or all bugs if names is empty.
func Find(names []string) (found []Bug, err error) {
	for _, name := range names {
		i := slices.IndexFunc(Bugs, func(b Bug) bool { return b.Name == name })
		if i < 0 {
			var known []string
			for _, b := range Bugs {
				known = append(known, b.Name)
			}
			return nil, fmt.Errorf("there is no bug %q: use one of %s", name, strings.Join(known, ", "))
		}
		found = append(found, Bugs[i])
	}
	if len(names) == 0 {
		found = Bugs
	}
	return found, nil
}

// load is the duration of a run's workload, and settle is the time that its jobs then have to
// finish. A bug that blocks jobs forever uses all of settle. The control runs show that it is
// enough without a bug.
const load, settle = "15s", "30s"

// seedsPerRun is the number of simulations that count as one run.
const seedsPerRun = 100

func (b *Bug) cell() string {
	if b.Simulated {
		return fmt.Sprintf("sim, %d seeds", seedsPerRun)
	}
	if len(b.Nemeses) == 0 {
		return strings.TrimSuffix(b.Workload+", "+b.Mode, ", ")
	}
	return b.Workload + " × " + strings.Join(b.Nemeses, ",")
}

// chaos reports whether one of the bug's nemeses needs a binary with the chaos build tag.
func (b *Bug) chaos() bool {
	all, err := nemesis.Find(b.Nemeses)
	return err == nil && slices.ContainsFunc(all, func(n nemesis.Nemesis) bool { return n.Inside })
}

// arguments returns the jepsen-lite arguments of one run.
func (b *Bug) arguments(seed uint64) []string {
	if b.Simulated {
		return []string{"sim", "--first", fmt.Sprint(seed * seedsPerRun), "--seeds", fmt.Sprint(seedsPerRun), "--stop", "1", "--shrink=false"}
	}
	args := []string{"run", "--workload", b.Workload}
	if len(b.Nemeses) > 0 {
		args = append(args, "--nemesis", strings.Join(b.Nemeses, ","))
	}
	if b.Mode != "" {
		args = append(args, "--mode", b.Mode)
	}
	if b.Clients > 0 {
		args = append(args, "--clients", fmt.Sprint(b.Clients))
	}
	return append(args, "--time", load, "--settle", settle, "--seed", fmt.Sprint(seed))
}

// inDir adds the artifact directory to args. Simulations write no artifacts.
func (b *Bug) inDir(args []string, dir string) []string {
	if b.Simulated {
		return args
	}
	return append(args, "--dir", dir)
}

// command returns the shell command that repeats a run.
func (b *Bug) command(seed uint64) string {
	run := "go run "
	if b.chaos() {
		run += "-tags chaos "
	}
	return run + `-overlay "$(go run ./jepsen-lite bugbank plant ` + b.Name + `)" ./jepsen-lite ` + strings.Join(b.arguments(seed), " ")
}
