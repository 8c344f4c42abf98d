package bulk_test

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/fanfold/fanfold/cluster/statusview"
	"github.com/fanfold/fanfold/jepsen-lite/testrun"
	"github.com/fanfold/fanfold/sdk"
	apiv1 "github.com/fanfold/fanfold/sdk/api/v1"
)

// ledger records the effects of tasks, by the job that they belong to.
type ledger struct {
	mu      sync.Mutex
	ran     []string
	refunds []string
}

func (l *ledger) add(to *[]string, key string) {
	l.mu.Lock()
	defer l.mu.Unlock()
	job, _, _ := strings.Cut(key, "/")
	*to = append(*to, job)
}

// take waits until the cluster is at rest, and returns what has happened since the last call.
func (l *ledger) take() (ran, refunds []string) {
	time.Sleep(5 * time.Second)
	l.mu.Lock()
	defer l.mu.Unlock()
	ran, refunds = l.ran, l.refunds
	l.ran, l.refunds = nil, nil
	return ran, refunds
}

// startLedger serves the tasks work, stall, die and refund.
func (s *site) startLedger() *ledger {
	l := new(ledger)
	task := func(name string, err error) sdk.Registrable {
		return sdk.NewTask(name, func(ctx context.Context, _ any) (int, error) {
			l.add(&l.ran, sdk.Key(ctx))
			return 0, err
		})
	}
	refund := sdk.NewTask("refund", func(_ context.Context, in map[string]any) (int, error) {
		l.add(&l.refunds, in["key"].(string))
		return 0, nil
	})
	s.StartWorker(sdk.WorkerConfig{}, refund, task("work", nil), task("die", sdk.Permanent(errors.New("no"))),
		task("stall", sdk.RetryAfter(errors.New("later"), 24*time.Hour)))
	return l
}

const charge = `"kind":"task","task":"work","input":{"op":"input"},"undo":{"task":"refund"}`

func call(task, options string) string {
	return fmt.Sprintf(`"kind":"task","task":%q,"input":{"op":"input"},"options":{%s}`, task, options)
}

func children(n int, graph, options string) string {
	items := strings.Join(slices.Repeat([]string{`{"k":"acme"}`}, n), ",")
	return fmt.Sprintf(`"kind":"jobs","task":"c","graph":%s,"input":{"op":"const","value":[%s]},"options":{%s}`,
		graph, items, options)
}

// chain returns a graph whose steps run one after the other.
func chain(name string, steps ...string) string {
	var all []string
	after := ""
	for i, step := range steps {
		all = append(all, fmt.Sprintf(`{"name":"s%d",%s%s}`, i, step, after))
		after = fmt.Sprintf(`,"after":["s%d"]`, i)
	}
	return fmt.Sprintf(`{"v":1,"name":%q,"steps":[%s],"output":{"op":"input"}}`, name, strings.Join(all, ","))
}

// submit creates n jobs of a graph, behind an ordered key unless that is "".
func (s *site) submit(n int, graph, key string) {
	s.t.Helper()
	job := &apiv1.Job{Graph: []byte(graph), Input: &apiv1.Value{Inline: []byte(`{"k":"acme"}`)}}
	if key != "" {
		job.Options = &apiv1.JobOptions{Unique: &apiv1.Unique{Key: key, OnConflict: "wait", SharedScope: "top"}}
	}
	request := &apiv1.SubmitJobsRequest{Jobs: slices.Repeat([]*apiv1.Job{job}, n)}
	if err := must(s.api.SubmitJobs(s.t.Context(), request)).Results[0].Error; err != nil {
		s.t.Fatal(err)
	}
	time.Sleep(10 * time.Millisecond)
}

func (s *site) previewCall(q *apiv1.PreviewBulkRequest) (*apiv1.PreviewBulkResponse, error) {
	return must(s.api.PreviewBulk(s.t.Context(), q)), nil
}

// counts has numbers of jobs by workflow, or by kind of effect and workflow.
type counts = map[string]int

func countsOf(p *statusview.Preview) counts {
	all := counts{}
	for _, w := range p.Workflows {
		all[w.Workflow] += int(w.Jobs)
	}
	for _, e := range p.Effects {
		kind := e.Kind
		if e.IfParentFails {
			kind += "?"
		}
		all[kind+" "+e.Count.Workflow] += int(e.Count.Jobs)
	}
	return all
}

func (s *site) preview(op *apiv1.BulkOperation) counts {
	return countsOf(must(statusview.PreviewOperation(s.previewCall, "", op)))
}

func (s *site) wantPreview(op *apiv1.BulkOperation, want counts) {
	s.t.Helper()
	if diff := cmp.Diff(want, s.preview(op)); diff != "" {
		s.t.Errorf("the preview of %v (-want +got):\n%s", op, diff)
	}
}

// slowly runs an operation with one job in each log entry.
func (s *site) slowly(op *apiv1.BulkOperation) *apiv1.BulkStatus {
	return s.await(s.start(&apiv1.StartBulkRequest{Operation: op, Jobs: 10, PeriodMs: 1000}))
}

func (s *site) jobs(f *filter) map[string]*apiv1.JobStatus {
	all := map[string]*apiv1.JobStatus{}
	q := &filter{Workflow: f.GetWorkflow(), Task: f.GetTask(), Waiting: f.GetWaiting(), PageSize: 1000}
	for _, j := range must(s.api.ListJobs(s.t.Context(), q)).GetJobs() {
		all[j.Id] = j
	}
	return all
}

func TestPreview_NamesTheRefundsBehindOneChild(t *testing.T) {
	run(t, 1, func(t *testing.T, s *site) {
		l := s.startLedger()
		receipt := chain("receipt", call("stall", ""))
		s.submit(1, chain("billing", children(5, chain("invoice", charge), ""), children(1, receipt, "")), "")
		l.take()
		want := counts{"receipt": 1, "PARENT_FAILS billing": 1, "COMPENSATED? invoice": 5}
		for id := range s.list(&filter{Workflow: "receipt"}) {
			if got := countsOf(must(statusview.PreviewJobs(s.previewCall, "", "CANCEL", id))); !cmp.Equal(got, want) {
				t.Errorf("by ID: %v", got)
			}
			if got := countsOf(must(statusview.PreviewJobs(s.previewCall, "other", "CANCEL", id))); len(got) > 0 {
				t.Errorf("another namespace sees %v", got)
			}
		}
		cancel := op("CANCEL", &filter{Task: "stall", State: "RETRY"})
		cancel.Force = true
		s.wantPreview(cancel, want)
		id := s.slowly(cancel).GetId()
		if _, refunds := l.take(); len(refunds) != 5 {
			t.Errorf("%d refunds", len(refunds))
		}
		s.wantPreview(op("DELETE", &filter{Text: id, State: "CANCELED"}), counts{"receipt": 1})
		retry := op("RETRY", &filter{Workflow: "billing"})
		retry.Answers = &apiv1.Answers{Repeat: []string{"*"}}
		s.wantPreview(retry, counts{"billing": 1, "REACHED invoice": 5, "REACHED receipt": 1})

		s.submit(2, chain("stuck", strings.Replace(charge, "refund", "die", 1), call("die", "")), "")
		l.take()
		purge := op("DELETE", &filter{Task: "die"})
		purge.Force = true
		s.wantPreview(purge, counts{"stuck": 2, "stuck.undo": 2, "ABANDONED stuck.undo": 2})
	})
}

func TestBulk_SelectsJobsByWhereTheyWait(t *testing.T) {
	run(t, 1, func(t *testing.T, s *site) {
		l := s.startLedger()
		s.submit(2, chain("passed", charge, call("ship", `"delay_ms":3600000`)), "")
		late := `"kind":"task","task":"work","input":{"op":"const","value":{"k":"zeta"}},` +
			`"options":{"delay_ms":3600000,"partition_by":"/k"}`
		s.submit(3, chain("delayed", call("work", ""), late), "")
		l.take()
		s.wantPreview(op("CANCEL", &filter{Task: "work"}), counts{"delayed": 3})
		s.wantPreview(op("CANCEL", &filter{Partition: "zeta"}), counts{"delayed": 3})
		s.apply(op("PAUSE", &filter{Task: "work", Waiting: true}), 3, 0)
		s.apply(op("CANCEL", &filter{Partition: "zeta", Waiting: true}), 3, 0)
	})
}

func TestBulk_HandsNoKeyToAJobThatItCancels(t *testing.T) {
	run(t, 3, func(t *testing.T, s *site) {
		l := s.startLedger()
		entry := chain("entry", call("stall", ""))
		for range 2 {
			s.submit(10, entry, "account")
			s.submit(1, chain("other", call("work", "")), "account")
		}
		l.take()
		cancel := op("CANCEL", &filter{Workflow: "entry"})
		s.wantPreview(cancel, counts{"entry": 20, "KEY_PASSED entry": 1})
		id := s.start(&apiv1.StartBulkRequest{Operation: cancel, Jobs: 2, PeriodMs: 1000})
		time.Sleep(8 * time.Second)
		s.wantJobs("SUCCESS", 1) // it has not waited for the operation's end
		s.KillLeader()
		s.await(id)
		if ran, _ := l.take(); len(ran) != 2 {
			t.Errorf("%d jobs have run, want only the 2 that were not selected", len(ran))
		}
		s.wantJobs("SUCCESS", 2)
	})
}

// randomFamily returns a graph. The name of each workflow begins with that of its parent.
func randomFamily(r *rand.Rand, name string, depth int) string {
	steps := []string{[]string{charge, charge, call("work", "")}[r.IntN(3)]}
	for i := 0; depth > 0 && i < 1+r.IntN(2); i++ {
		child := fmt.Sprint(name, "-", i)
		if r.IntN(5) == 0 {
			locked := chain(child, charge, call("stall", ""))
			steps = append(steps, children(2, locked, `"lock_scope":"child","lock_by":"/k"`))
			continue
		}
		options := []string{"", "", `"settled":true`, `"detached":true`}[r.IntN(4)]
		steps = append(steps, children(1+r.IntN(2), randomFamily(r, child, r.IntN(depth)), options))
	}
	if r.IntN(2) == 0 {
		steps = append(steps, call("stall", ""))
	}
	return chain(name, steps...)
}

func TestPreview_CoversTheEffectsOnRandomFamilies(t *testing.T) {
	for seed := range uint64(testrun.Sized(2, 40)) {
		t.Run(fmt.Sprint("seed ", seed), func(t *testing.T) {
			run(t, 1, func(_ *testing.T, s *site) { s.actOnFamilies(rand.New(rand.NewPCG(seed, 0))) })
		})
	}
}

func (s *site) actOnFamilies(r *rand.Rand) {
	l := s.startLedger()
	for i := range 5 {
		s.submit(1+r.IntN(2), randomFamily(r, fmt.Sprint("f", i), r.IntN(3)), []string{"", "a", "b"}[r.IntN(3)])
	}
	l.take()
	for _, action := range []string{"PAUSE", "RESUME", "CANCEL", "CANCEL", "CANCEL", "DELETE", "DELETE"} {
		names := []string{"f0"}
		for _, j := range s.jobs(nil) {
			if j.UndoOf == "" && (j.FinishedMs != 0) == (action == "DELETE") {
				names = append(names, j.Workflow)
			}
		}
		slices.Sort(names)
		operation := op(action, &filter{Workflow: names[r.IntN(len(names))]})
		operation.Descendants = r.IntN(2) == 0
		operation.Force = true
		switch {
		case action == "RESUME":
			operation.Filter = &filter{State: "PAUSED"}
		case action == "DELETE":
			operation.Filter.Workflow = operation.Filter.Workflow[:2]
		case action == "CANCEL" && r.IntN(4) == 0:
			operation.Filter = &filter{Task: "stall", Waiting: true}
		}
		if action == "CANCEL" {
			s.checkCancel(l, operation)
		} else {
			s.checkExact(l, operation)
		}
	}
}

// checkCancel compares what a cancellation does with its preview.
func (s *site) checkCancel(l *ledger, operation *apiv1.BulkOperation) {
	before := s.jobs(nil)
	selected := s.jobs(operation.Filter)
	p := s.preview(operation)
	s.slowly(operation)
	ran, refunds := l.take()
	mayRun := strings.Contains(fmt.Sprint(p), statusview.KeyPassed) || strings.Contains(fmt.Sprint(p), statusview.ParentFails)
	for _, id := range ran {
		if selected[id] != nil || !mayRun {
			s.t.Errorf("%v ran a task of %s; its preview: %v", operation, before[id].GetWorkflow(), p)
		}
	}
	after := s.jobs(nil)
	ended, refunded := counts{}, counts{}
	for _, id := range refunds {
		if !slices.Contains(ran, id) { // otherwise it has got a key, and was charged after the preview
			refunded[after[id].Workflow]++
		}
	}
	for id, j := range before {
		if state := after[id].State; j.FinishedMs == 0 && (state == "CANCELED" || state == "FAILURE") {
			ended[j.Workflow]++
		}
	}
	for _, j := range after {
		w := j.Workflow
		within := func(what string, got, certain, possible int) {
			if got < certain || got > certain+possible {
				s.t.Fatalf("%v %s %d jobs of %s; its preview: %v", operation, what, got, w, p)
			}
		}
		within("ended", ended[w], p[w]+p["REACHED "+w], p["REACHED? "+w]+p["PARENT_FAILS "+w])
		within("refunded", refunded[w], p["COMPENSATED "+w], p["COMPENSATED? "+w])
	}
}

// checkExact checks an action that starts no task, and whose preview leaves nothing open.
func (s *site) checkExact(l *ledger, operation *apiv1.BulkOperation) {
	before := s.jobs(nil)
	p := s.preview(operation)
	s.slowly(operation)
	if ran, refunds := l.take(); len(ran)+len(refunds) > 0 {
		s.t.Errorf("%v ran tasks", operation)
	}
	after := s.jobs(nil)
	changed, running := counts{}, counts{}
	for id, j := range before {
		if after[id].GetState() != j.State {
			changed[j.Workflow]++
		} else if j.State == "RUNNING" && strings.HasPrefix(j.Workflow, operation.Filter.Workflow) {
			running[j.Workflow]++
		}
	}
	for _, j := range before {
		w := j.Workflow
		hidesChildren := operation.Action == "PAUSE" && running[w] != p["NOT_REACHED "+w]
		deletesRefund := j.UndoOf != "" && changed[w] > 0
		if changed[w] != p[w]+p["REACHED "+w] || hidesChildren || deletesRefund {
			s.t.Fatalf("%v changed %v, and left %v running; its preview: %v", operation, changed, running, p)
		}
	}
}

func TestBulk_ReachesDescendantsOfAPausedJobAcrossAFailover(t *testing.T) {
	run(t, 3, func(t *testing.T, s *site) {
		report := chain("report", call("unserved", ""))
		s.submit(1, chain("campaign", children(10, chain("mail", children(1, report, `"detached":true`)), "")), "")
		time.Sleep(time.Second)
		must(s.api.PauseJob(t.Context(), &apiv1.PauseJobRequest{Id: s.one("campaign")}))
		pause := op("PAUSE", &filter{Workflow: "campaign"})
		s.wantPreview(pause, counts{"REACHED mail": 10, "NOT_REACHED report": 10})
		id := s.start(&apiv1.StartBulkRequest{Operation: pause, Jobs: 2, PeriodMs: 1000})
		time.Sleep(1200 * time.Millisecond)
		s.wantJobs("PAUSED", 1+3)
		s.KillLeader()
		if status := s.await(id); status.GetDone() != 10 {
			t.Error(status)
		}
		s.wantJobs("PAUSED", 11)
	})
}

func TestPreview_SaysWhenItEstimates(t *testing.T) {
	run(t, 1, func(t *testing.T, s *site) {
		s.submit(2, chain("campaign", children(100, chain("mail", call("unserved", "")), `"max_parallel":100`)), "")
		time.Sleep(time.Second)
		afterManyReads := func(q *apiv1.PreviewBulkRequest) (*apiv1.PreviewBulkResponse, error) {
			q.Counted = []byte{0, 1, 0, 0}
			return s.previewCall(q)
		}
		for estimate, call := range map[bool]statusview.PreviewCall{false: s.previewCall, true: afterManyReads} {
			p := must(statusview.PreviewOperation(call, "", op("CANCEL", &filter{Workflow: "campaign"})))
			if p.Estimate != estimate || countsOf(p)["REACHED mail"] != 200 {
				t.Errorf("want an estimate: %v, got %v", estimate, p.Consequences())
			}
		}
		q := &apiv1.PreviewBulkRequest{Operation: op("CANCEL", &filter{Workflow: "mail"})}
		first := must(s.previewCall(q)).Effects
		q.Counted = first.Counted
		if next := must(s.previewCall(q)).Effects; len(first.Effects) != 1 || len(next.Effects) != 0 {
			t.Errorf("each parent must count once in all pages: %v, then %v", first, next)
		}
	})
}
