//go:build full

package runner

import (
	"log/slog"
	"strings"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/fanfold/fanfold/fsm"
	"github.com/fanfold/fanfold/fsm/fsmpb"
	"github.com/fanfold/fanfold/jepsen-lite/internal/committedlog"
	"github.com/fanfold/fanfold/jepsen-lite/internal/evidence"
	"github.com/fanfold/fanfold/jepsen-lite/internal/history"
	"github.com/fanfold/fanfold/jepsen-lite/internal/report"
)

// The history is that of a faulty cluster, so that every figure of the verdict differs from zero
// and from the others.
func TestPrint_TheVerdictIsComputedFromTheEvidence(t *testing.T) {
	machine, err := fsm.Open(vfs.NewMem(), "empty", fsm.Options{Logger: slog.New(slog.DiscardHandler)})
	if err != nil {
		t.Fatal(err)
	}
	defer machine.Close()
	e := evidence.Evidence{Ledger: &committedlog.Ledger{Machine: machine}, Load: 4 * time.Second}
	commit := func(r fsm.Result, commands ...*fsmpb.Command) {
		e.Ledger.Entries = append(e.Ledger.Entries, committedlog.Entry{Index: uint64(len(e.Ledger.Entries) + 1), Term: 1, Commands: commands, Result: &r})
	}
	create := func(key string, id fsm.JobID) {
		commit(fsm.Result{Answers: []fsm.Answer{{Job: id}}}, &fsmpb.Command{Kind: &fsmpb.Command_SubmitJob{SubmitJob: &fsmpb.SubmitJob{Job: id[:], Key: key}}})
	}
	dispatch := func(times int, task fsm.TaskRef) {
		for range times {
			commit(fsm.Result{Grants: []fsm.Grant{{Task: task}}})
		}
	}
	for i, key := range strings.Fields("missing unfinished twice once retried repeated repeated-twice two-tasks") {
		id := fsm.JobID{byte(i + 1)}
		task := fsm.TaskRef{Job: id}
		// Acknowledged at 0.1 to 0.4 s and at 3.0 to 3.3 s.
		end := time.Duration(1+i+25*(i/4)) * 100 * time.Millisecond
		e.Ops = append(e.Ops, history.Op{Kind: "submit", Key: key, Value: id.String(), End: end, Outcome: history.OK})
		if key == "missing" {
			continue
		}
		create(key, id)
		switch dispatch(1, task); key {
		case "unfinished":
			continue
		case "twice":
			create(key, fsm.JobID{99})
		case "retried": // an ordinary retry is not a repeat
			commit(fsm.Result{Answers: []fsm.Answer{{}}}, &fsmpb.Command{Kind: &fsmpb.Command_FailTask{FailTask: &fsmpb.FailTask{Task: task.Proto()}}})
			dispatch(1, task)
		case "repeated":
			dispatch(1, task)
		case "repeated-twice":
			dispatch(2, task)
		case "two-tasks":
			dispatch(1, task)
			dispatch(2, fsm.TaskRef{Job: id, Shard: 1})
		}
		commit(fsm.Result{Finished: []fsm.Finished{{Job: id, State: fsm.JobSuccess}}})
	}
	e.Ops = append(e.Ops, history.Op{Kind: "submit", Key: "unanswered", End: 2 * time.Second, Outcome: history.Unknown})
	for range 4 {
		e.Faults = append(e.Faults, evidence.Fault{Nemesis: "kill-leader", Begin: time.Second / 2, End: time.Second, Effect: "killed"})
	}
	e.Faults = append(e.Faults, evidence.Fault{Nemesis: "reset", Begin: 3500 * time.Millisecond, End: 3600 * time.Millisecond})

	run := &trial{Config: Config{}.withDefaults(), evidence: e}
	run.work.Check = func(*evidence.Evidence) []evidence.Verdict { return nil }
	var out strings.Builder
	run.summarize(e.Load).Print(&out)
	_, verdict, _ := strings.Cut(out.String(), "\nFAILED: ")
	verdict = strings.Join(strings.Fields(verdict), " ")
	for _, want := range []string{
		"the rule \"", "more violated rule",
		"faults 5 4 kill-leader, 1 reset; 1 had no observable effect",
		"longest outage 2.60s without progress, starting at 400ms (kill-leader)",
		"jobs acknowledged 8 ", "jobs lost 2 ", "jobs duplicated 1 ", "jobs repeated 3 4 tasks ",
	} {
		if !strings.Contains(verdict, want) {
			t.Errorf("the verdict lacks %q:\n%s", want, &out)
		}
	}
}

func TestConclude_AViolationOutweighsAnInconclusiveRun(t *testing.T) {
	held, violated := evidence.Verdict{ID: "S1", Count: 1}, evidence.Verdict{ID: "S3", Count: 1, Total: 1}
	for want, s := range map[string]*Summary{
		report.Passed:       {Verdicts: []evidence.Verdict{held}},
		report.Inconclusive: {Verdicts: []evidence.Verdict{held}, Invalid: []string{"too little load"}},
		report.Failed:       {Verdicts: []evidence.Verdict{held, violated}, Invalid: []string{"too little load"}},
	} {
		if got := report.Conclude(s.Report()).Result; got != want {
			t.Errorf("the result is %s, want %s", got, want)
		}
	}
}
