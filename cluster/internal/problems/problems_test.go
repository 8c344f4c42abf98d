package problems

import (
	"fmt"
	"math/rand/v2"
	"os/exec"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/fanfold/fanfold/cluster/internal/metrichistory"
	"github.com/fanfold/fanfold/fsm"
	apiv1 "github.com/fanfold/fanfold/sdk/api/v1"
)

const now = 1_800_000_000_000

func ago(d time.Duration) int64 { return now - d.Milliseconds() }

func find(f Facts) []*apiv1.Problem {
	f.Namespace, f.NowMS = "default", now
	return Find(&f)
}

func titles(all []*apiv1.Problem) (list []string) {
	for _, p := range all {
		list = append(list, p.GetTitle())
	}
	return list
}

func TestFind_OneProblemHidesNoOther(t *testing.T) {
	waited := func(d time.Duration) fsm.WaitingTask { return fsm.WaitingTask{SinceMS: ago(d)} }
	got := titles(find(Facts{
		Queues: []*apiv1.Queue{
			{Name: "idle"}, {Name: "empty", Pending: 1, Paused: true}, {Name: "burst", Pending: 9, ThrottledWaitMs: 4000},
			{Name: "all", Pending: 9, ThrottledWaitMs: 5000, Isolated: 1}, {Name: "typo", Pending: 2, OldestWaitMs: 3_600_000},
		},
		Waiting: []fsm.WaitingRoute{
			{Queue: "empty", Task: "a", Free: waited(time.Hour)},
			{Queue: "burst", Task: "a", QueueWorkers: 1, Workers: 1, Free: waited(59 * time.Second), Throttled: waited(4 * time.Second)},
			{Queue: "all", Task: "a", QueueWorkers: 1, Workers: 1, Free: waited(time.Minute), Throttled: waited(5 * time.Second)},
			{Queue: "all", Task: "a", QueueWorkers: 1, Workers: 1, Isolated: true, Free: waited(time.Second)},
			{Queue: "all", Task: "a", Version: "v1", QueueWorkers: 1, Free: waited(time.Second)},
			{Queue: "typo", Task: "a", QueueWorkers: 1, Workers: 1, Free: waited(time.Second)},
			{Queue: "typo", Task: "b", QueueWorkers: 1, Free: waited(time.Hour)}, // which does not make its queue backed up
		},
		Attempts: []fsm.LongAttempt{
			{Worker: "w", Task: "a", TimedOut: true, Like: 1},
			{Worker: "w", Task: "a", Step: "s", Item: "item 7", SinceMS: ago(LongAttempt), Siblings: 3, SiblingMS: 200},
			{Worker: "w", Task: "b", Step: "s", Item: "item 8", SinceMS: ago(time.Minute), Siblings: 3, SiblingMS: 13_000},
			{Worker: "w", Task: "quick", Step: "s", SinceMS: ago(time.Hour)},
			{Worker: "w", Task: "quick", Step: "s", SinceMS: ago(59 * time.Second)},
			{Worker: "w", Task: "unknown", Step: "s", SinceMS: ago(time.Hour)},
			{Worker: "w", Task: "c", Step: "s", SinceMS: ago(time.Hour), CanceledMS: ago(time.Minute)},
		},
		Timelines: []metrichistory.Timeline{
			{Task: "quick", Intervals: []metrichistory.Interval{{EndMS: ago(time.Hour), Succeeded: 9, RunP99: 50}}},
			{Queue: "idle", Intervals: []metrichistory.Interval{{EndMS: ago(time.Minute), WaitP99: 90_000}}},
		},
		Lost: []fsm.LostWorker{{Name: "new", WallMS: ago(time.Minute)}, {Name: "new", WallMS: ago(time.Hour)}, {Name: "old", WallMS: ago(23 * time.Hour)}},
	}))
	want := []string{
		"No worker runs task b", "Worker w is stuck", "Queue empty has no workers",
		"No worker runs task a in version v1", "Worker new was lost", "Worker w has not stopped task c",
		"Queue all is isolating tasks", "Queue empty is paused",
		"Queue all is backed up", "Queue all is throttled", "Item 7 of a is slow", "An attempt of quick is slow",
		"Queue idle had long waits", "Worker old was lost",
	}
	if diff := cmp.Diff(want, got); diff != "" {
		t.Errorf("(-want +got):\n%s", diff)
	}
}

func TestFind_SumsUpManyProblemsOfOneCode(t *testing.T) {
	f := Facts{Attempts: []fsm.LongAttempt{{Worker: "w", TimedOut: true}}}
	for i := range 20 {
		f.Queues = append(f.Queues, &apiv1.Queue{Name: fmt.Sprint("q", i), Pending: 1})
		f.Waiting = append(f.Waiting,
			fsm.WaitingRoute{Queue: fmt.Sprint("q", i), Free: fsm.WaitingTask{SinceMS: ago(time.Hour)}})
	}
	all := find(f)
	if len(all) != 7 || all[5].Title != "15 more queues have no workers" || !strings.HasSuffix(all[5].Evidence, "q19.") || all[6].Title != "Worker w is stuck" {
		t.Errorf("%v", all)
	}
}

// Searching all routes for each queue would take most of a minute.
func TestFind_CostIsLinearInQueues(t *testing.T) {
	const queues = 15_000
	var f Facts
	for i := range queues {
		name := fmt.Sprint("q", i)
		f.Queues = append(f.Queues, &apiv1.Queue{Name: name, Pending: 1})
		f.Waiting = append(f.Waiting, fsm.WaitingRoute{Queue: name, Free: fsm.WaitingTask{SinceMS: ago(time.Hour)}})
	}
	began := time.Now()
	all := find(f)
	if took := time.Since(began); took > 20*time.Second {
		t.Errorf("%d queues took %v", queues, took)
	}
	if got, want := all[len(all)-1].Title, "14995 more queues have no workers"; got != want {
		t.Errorf("got %q, want %q", got, want)
	}
}

func TestCommands_KeepNamesAsText(t *testing.T) {
	if _, err := exec.LookPath("sh"); err != nil {
		t.Skip("there is no shell")
	}
	f := &Facts{Namespace: "a b"}
	for name, want := range map[string]string{
		`it's $(echo x) "*"`: `queue|resume|it's $(echo x) "*"|--namespace|a b|`, "-x": "queue|resume|--namespace|a b|--|-x|",
	} {
		out, err := exec.Command("sh", "-c", `fanfold() { printf '%s|' "$@"; }; `+f.commandOn(name, "queue", "resume")).Output()
		if err != nil || string(out) != want {
			t.Errorf("the shell reads %s, want %s (%v)", out, want, err)
		}
	}
}

// phase is a time in which a task's attempts fail with some probability.
type phase struct {
	version string // deployed at its start
	lasts   time.Duration
	fails   float64
}

// timeline draws perStep attempts for each 5 seconds of phases that end now.
func timeline(r *rand.Rand, perStep int, phases ...phase) metrichistory.Timeline {
	line, at := metrichistory.Timeline{Task: "t"}, int64(now)
	for _, p := range phases {
		at -= p.lasts.Milliseconds()
	}
	for _, p := range phases {
		if p.version != "" {
			line.Versions = append(line.Versions, metrichistory.Mark{AtMS: at, Kind: metrichistory.Version, Name: p.version})
		}
		for end := at + p.lasts.Milliseconds(); at < end; at += fsm.SampleMS {
			in := metrichistory.Interval{StartMS: at, EndMS: at + fsm.SampleMS}
			for range perStep {
				if r.Float64() < p.fails {
					in.Failed++
				} else {
					in.Succeeded++
				}
			}
			line.Intervals = append(line.Intervals, in)
		}
	}
	return line
}

// Each history is drawn 200 times, with 1% of failures as background noise. Chance may spoil a few
// of the verdicts, but a version that had no part in the failures must never be blamed.
func TestFailing_NamesOnlyTheDeployThatBeganIt(t *testing.T) {
	const minute, noise = time.Minute, 0.01
	for _, c := range []struct {
		name         string
		phases       []phase
		title, began string
		ended        string
	}{
		{"healthy", []phase{{"v1", 10 * minute, 0.03}}, "", "", ""},
		{"a bad deploy", []phase{{"v1", 5 * minute, noise}, {"v2", minute, 1}}, "Task t is failing", "v2", ""},
		{"a partly bad deploy", []phase{{"v1", 5 * minute, noise}, {"v2", 3 * minute, 0.4}}, "Task t is failing", "v2", ""},
		{"its repair", []phase{{"v1", minute, noise}, {"v2", 2 * minute, 1}, {"v3", 2 * minute, noise}}, "Task t was failing", "v2", "v3"},
		{"a repair that fails too", []phase{{"v1", minute, noise}, {"v2", 2 * minute, 1}, {"v3", minute, 1}}, "Task t is failing", "v2", ""},
		{"a second bad deploy", []phase{{"v2", 2 * minute, 1}, {"v3", 3 * minute, noise}, {"v4", minute, 1}}, "Task t is failing", "v4", ""},
		{"an outage after a good deploy", []phase{{"v1", minute, noise}, {"", minute, 1}}, "Task t is failing", "", ""},
		{"a deploy during an outage", []phase{{"", minute, noise}, {"", minute, 1}, {"v2", minute, 1}}, "Task t is failing", "", ""},
		{"a deploy after an outage", []phase{{"", minute, 1}, {"", minute, noise}, {"v2", minute, noise}}, "Task t was failing", "", ""},
		{"an outage long ago", []phase{{"", minute, 1}, {"", 61 * minute, 0}}, "", "", ""},
	} {
		for _, perStep := range []int{3, 20, 100} {
			wrong, tolerated := 0, 10
			if perStep == 3 && c.name == "a partly bad deploy" { // one failure just before it is enough to leave the version unnamed
				tolerated = 60
			}
			for seed := range uint64(200) {
				all := find(Facts{Timelines: []metrichistory.Timeline{timeline(rand.New(rand.NewPCG(seed, 0)), perStep, c.phases...)}})
				p := append(all, &apiv1.Problem{})[0]
				named := func(intro string) string {
					_, rest, _ := strings.Cut(p.GetEvidence(), intro)
					return strings.Split(rest, " ")[0]
				}
				began, ended := named("began when worker version "), named(", when worker version ")
				if !slices.Contains([]string{"", c.began}, began) {
					t.Fatalf("%s, %d attempts a step, seed %d: %v", c.name, perStep, seed, p)
				}
				if p.GetTitle() != c.title || began != c.began || ended != c.ended || strings.Contains(c.title, "was") != (p.GetEndedMs() != 0) {
					if wrong++; wrong == tolerated {
						t.Errorf("%s, %d attempts a step: %d of %d verdicts are wrong, such as: %v", c.name, perStep, wrong, seed+1, p)
					}
				}
			}
		}
	}
}

func TestBackedUp_IsSevereUnlessTheBacklogClearlyShrinks(t *testing.T) {
	for _, c := range []struct {
		name                     string
		before, started, pending uint64
		severe                   bool
	}{
		{name: "steady, with noise", before: 1000, started: 1000, pending: 980, severe: true},
		{name: "one task starves", before: 1, started: 1000, pending: 1, severe: true},
		{name: "a huge batch drains", before: 1_000_000, started: 1000, pending: 999_000},
		{name: "long tasks", before: 10, pending: 11},
		{name: "the node has just started", started: 1000, pending: 1000},
	} {
		all := find(Facts{
			Queues: []*apiv1.Queue{{Name: "q", Pending: c.pending}},
			Waiting: []fsm.WaitingRoute{
				{Queue: "q", QueueWorkers: 1, Workers: 1, Free: fsm.WaitingTask{SinceMS: ago(time.Hour)}},
			},
			Timelines: []metrichistory.Timeline{{Queue: "q", Intervals: []metrichistory.Interval{
				{EndMS: ago(59 * time.Minute), Backlog: c.before},
				{EndMS: now, Backlog: c.pending, Started: c.started},
			}}},
		})
		if all[0].Severe != c.severe {
			t.Errorf("%s: %v", c.name, all)
		}
	}
}

func TestExpiring_AddsUpWithFailures(t *testing.T) {
	in := metrichistory.Interval{StartMS: ago(time.Minute), EndMS: now,
		Point: metrichistory.Point{Succeeded: 840, Failed: 80, Expired: 80}}
	all := find(Facts{Timelines: []metrichistory.Timeline{{Task: "t", Intervals: []metrichistory.Interval{in}}}})
	if len(all) != 1 || !all[0].Severe {
		t.Error(all)
	}
}

func TestLostWorkers_SayWhyAndWhatWasRequeued(t *testing.T) {
	for want, w := range map[string]fsm.LostWorker{
		"It was lost 10 s ago: its connection closed, and it did not reconnect. 2 tasks were requeued (pay).": {
			SilentMS: 1100, TTLMS: 15_000, Requeued: 2, Tasks: []fsm.LostTask{{Task: "pay"}, {Task: "pay"}},
		},
		"It was lost 10 s ago: it sent no heartbeat for 15 s. 1 task was given up at the crash limit (pay).": {
			SilentMS: 15_100, TTLMS: 15_000, Dead: 1, Tasks: []fsm.LostTask{{Task: "pay", Dead: true}},
		},
	} {
		w.WallMS = ago(10 * time.Second)
		if got := find(Facts{Lost: []fsm.LostWorker{w}})[0].GetEvidence(); got != want {
			t.Errorf("got %q, want %q", got, want)
		}
	}
}

func TestFind_NamesAWorkerThatFailsWhatOthersComplete(t *testing.T) {
	failing := func(session uint64, task string, last time.Duration, alternations uint64) fsm.FailingWorker {
		return fsm.FailingWorker{
			Session: session, Worker: fmt.Sprint("w", session), Task: task, Failures: 9,
			FirstMS: ago(last + time.Minute), LastMS: ago(last), Alternations: alternations,
		}
	}
	var got []string
	for _, p := range find(Facts{Failing: []fsm.FailingWorker{
		failing(1, "a", 0, 1), failing(1, "b", 0, 3), failing(2, "down", 0, 0), failing(3, "a", 2*time.Hour, 8),
		failing(4, "a", 0, 2),
	}}) {
		got = append(got, fmt.Sprint(p.Worker, " ", p.Severe))
	}
	if diff := cmp.Diff([]string{"w1 true", "w4 false"}, got); diff != "" {
		t.Error(diff)
	}
}

func TestFind_OnlyRepeatedInterruptionsByShutdownsAreAProblem(t *testing.T) {
	r := new(fsm.RouteCensus)
	r.MostRestarted.Subject = fsm.Subject{Job: fsm.JobID{1}, Step: "export"}
	lost := []fsm.LostWorker{{Name: "w", WallMS: now, GraceMS: 10_000, Requeued: 1}}
	lost[0].Interrupted.Job = fsm.JobID{1}.String()
	for times, want := range []int{0, 0, 0, 1, 1} {
		r.MostRestarted.Times = uint32(times)
		got := find(Facts{Lost: lost, Census: []*fsm.RouteCensus{r}})
		if len(got) != want || (want > 0 && !strings.Contains(got[0].Evidence, "a grace period of 10")) {
			t.Errorf("after %d interruptions: %v", times, got)
		}
	}
}

func TestFind_SuggestsOnlyCommandsThatTheClusterVersionHas(t *testing.T) {
	retries := &fsm.RouteCensus{Task: "t", CommonFingerprint: 1}
	retries.MostFailed.Times = 7
	paused := fsm.WaitingTask{SinceMS: now, Limit: "paused", Throttle: fsm.Throttle{Held: true}}
	var got []string
	for _, p := range find(Facts{
		Census:    []*fsm.RouteCensus{retries},
		Queues:    []*apiv1.Queue{{Name: "q", Pending: 1, ThrottledWaitMs: 9000}},
		Waiting:   []fsm.WaitingRoute{{Queue: "q", QueueWorkers: 1, Workers: 1, Throttled: paused}},
		endpoints: []endpoint{{EndpointView: &fsm.EndpointView{Name: "e", Pending: 1, LastMS: now}}},
	}) {
		got = append(got, p.Command)
	}
	want := []string{
		"fanfold job list --task t --state RETRY", "fanfold webhook delivery list --state PENDING e",
		"fanfold explain " + fsm.JobID{}.String(),
	}
	if diff := cmp.Diff(want, got); diff != "" {
		t.Error(diff)
	}
}
