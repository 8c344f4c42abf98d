package dashboard

import (
	"cmp"
	"context"
	"net/url"
	"slices"
	"time"

	"connectrpc.com/connect"

	"github.com/fanfold/fanfold/cluster/internal/dashboard/drawing"
	"github.com/fanfold/fanfold/cluster/internal/dashboard/items"
	"github.com/fanfold/fanfold/cluster/internal/dashboard/jobtree"
	"github.com/fanfold/fanfold/cluster/internal/jobdetail"
	apiv1 "github.com/fanfold/fanfold/sdk/api/v1"
)

type jobView struct {
	Job     *apiv1.JobStatus
	Steps   []*apiv1.StepStatus // that forms offer
	Reasons []*apiv1.Reason
	Waits   []signalWait

	Tree *jobtree.Tree
	Tabs []tab
	View string // which of the following is shown

	Graph         *drawing.Drawing // nil if it is too large
	Tasks         *tasksView
	Events        []jobtree.Event
	EarlierEvents int

	Selection  *selection
	Values     jobValues
	Shown      []*apiv1.Shown
	Streams    []*streamView
	MapReduces []*mapReduceView
}

// maxFormSteps limits the steps that a form offers.
const maxFormSteps = 2000

// Explained reports whether the selection already says why the job has not finished.
func (v *jobView) Explained() bool {
	s := v.Selection
	return s != nil && s.Task != nil && len(v.Reasons) > 0 &&
		slices.EqualFunc(v.Reasons, s.Task.Reasons, func(a, b *apiv1.Reason) bool { return a.GetText() == b.GetText() })
}

// ForkFrom returns the selected step if it is one of the job's own, and otherwise "".
func (v *jobView) ForkFrom() string {
	if n := v.Tree.Selected; n != nil && n.Job == v.Job {
		return n.Step.GetName()
	}
	return ""
}

func (v *jobView) heading() string { return v.Job.GetWorkflow() }

func (d *dashboard) job(ctx context.Context, q url.Values, state *pageState) (any, error) {
	state.rendered = state.timed() // rendering a large graph costs more than reading it
	at := jobtree.ParseLocation(q)
	trace, err := d.rootTrace(ctx, at.Job, at.Namespace)
	if err != nil {
		return nil, err
	}
	j := trace.Job
	if steps := j.GetSteps(); len(steps) == 1 && at.Step == "" && at.Of == "" {
		at.Step = steps[0].GetName()
	}
	source := treeSource{d, ctx, at.Namespace}
	v := &jobView{Job: j, Steps: firstOf(j.GetSteps(), maxFormSteps).Rows, Tree: jobtree.Load(trace, at, source, time.Now().UnixMilli())}
	if j.GetFinishedMs() == 0 || j.GetActivity() != nil {
		why, err := call(ctx, d.api.ExplainTask, &apiv1.ExplainTaskRequest{Id: j.GetId(), Namespace: at.Namespace})
		if err == nil { // optional: the job may have finished, or there may be no leader
			v.Reasons = d.withSuggestion(ctx, j, why)
		}
		if j.GetFinishedMs() != 0 { // only its compensation is left; the page shows the error elsewhere
			v.Reasons = slices.DeleteFunc(v.Reasons, func(r *apiv1.Reason) bool { return r.GetJob() == "" })
		}
		v.Waits = d.waits(ctx, j)
		v.Tree.AwaitedSignals(func(name string, step *apiv1.StepStatus, wait *apiv1.JournalEntry) {
			one := signalWait{Signal: name, ID: step.GetWait(), SinceMs: wait.GetStartedMs(), UntilMs: wait.GetDueMs()}
			v.Waits = firstOf(append(v.Waits, one), maxSignalWaits).Rows
		})
	}
	d.loadTab(ctx, v)
	v.Values = d.jobValues(ctx, j)
	v.Selection = d.selection(ctx, v, state)
	shown, err := call(ctx, d.api.ListShown, &apiv1.ListShownRequest{Id: j.GetId(), Namespace: at.Namespace, Consistency: stale})
	if err == nil { // optional, too
		v.Shown = shown.GetShown()
	}
	v.Streams = d.outputStreams(ctx, at.Namespace, j.GetId())
	v.MapReduces = d.mapReduces(ctx, j, state)
	return v, nil
}

// loadTab loads the one view of the tree that the page shows.
func (d *dashboard) loadTab(ctx context.Context, v *jobView) {
	at := v.Tree.At
	views := [][2]string{{"", "Graph"}, {"timeline", "Timeline"}, {"steps", "Steps"}, {"tasks", "Tasks"}, {"events", "Events"}}
	if !slices.ContainsFunc(v.Tree.Visible(), (*jobtree.Node).HasItems) { // its tasks are its steps
		views = slices.Delete(views, 3, 4)
	}
	if slices.ContainsFunc(views, func(view [2]string) bool { return view[0] == at.View }) {
		v.View = at.View
	}
	for _, view := range views {
		v.Tabs = append(v.Tabs, tab{Title: view[1], Href: at.In(view[0]).String(), Here: view[0] == v.View})
	}
	switch v.View {
	case "":
		v.Graph = drawing.Draw(v.Tree)
	case "tasks":
		v.Tasks = d.tasksOf(ctx, v.Tree.Visible())
	case "events":
		v.Events, v.EarlierEvents = v.Tree.Events(d.operatorEvents(ctx, v.Job))
	}
}

// tasksView lists the tasks of maps and folds that are unfinished or have failed.
type tasksView struct {
	Rows []itemRow
	More bool
}

type itemRow struct {
	*apiv1.TaskStatus
	Node *jobtree.Node
}

func (d *dashboard) tasksOf(ctx context.Context, nodes []*jobtree.Node) *tasksView {
	v := new(tasksView)
	for _, n := range nodes {
		if !n.HasItems() || n.Step.GetSucceeded() == n.Step.GetTotal() {
			continue
		}
		if len(v.Rows) == maxLines {
			v.More = true
			break
		}
		tasks, more := d.listTasks(ctx, n.Job, n.Step, maxLines-len(v.Rows))
		for _, t := range tasks {
			v.Rows = append(v.Rows, itemRow{t, n})
		}
		v.More = v.More || more
	}
	return v
}

// listTasks returns the first tasks of a map or fold that have a record. It returns none if the job
// has just been purged.
func (d *dashboard) listTasks(ctx context.Context, j *apiv1.JobStatus, s *apiv1.StepStatus, limit int) (tasks []*apiv1.TaskStatus, more bool) {
	res, _ := call(ctx, d.api.ListTasks, &apiv1.ListTasksRequest{
		Id: j.GetId(), Namespace: j.GetNamespace(), Step: s.GetName(), PageSize: uint32(limit), Consistency: stale,
	})
	return res.GetTasks(), res.GetNextPageToken() != ""
}

// operatorEvents returns the audit events of a job, or none if the user may not read the audit log.
func (d *dashboard) operatorEvents(ctx context.Context, j *apiv1.JobStatus) (all []jobtree.Event) {
	done, _ := call(ctx, d.api.ListAudit, &apiv1.ListAuditRequest{
		Namespace: j.GetNamespace(), Text: j.GetId(), SinceMs: j.GetCreatedMs(), PageSize: maxRows, Consistency: stale,
	})
	for _, deed := range done.GetDeeds() {
		all = append(all, jobtree.Event{AtMS: deed.GetAtMs(), What: deed.GetCall(), Who: cmp.Or(deed.GetWho(), deed.GetCertificate(), deed.GetFrom())})
	}
	return all
}

// selection is what the page shows about the selected step, item or job.
type selection struct {
	Node  *jobtree.Node
	Error string // why the details are missing

	Task     *taskView        // nil unless a step or item is selected
	Failures []items.Group    // of a map or fold
	Slowest  []*apiv1.Attempt // of a map
	Values   jobValues        // of a job or journal entry
	Rewinds  []rewindOffer    // of a journal entry
}

func (d *dashboard) selection(ctx context.Context, v *jobView, state *pageState) *selection {
	n := v.Tree.Selected
	if n == nil {
		return nil
	}
	s := &selection{Node: n}
	if n.Step == nil {
		if n.Entry != nil {
			s.Values = d.entryValues(ctx, n)
			s.Rewinds = rewindOffers(n)
		} else if n.Child != nil {
			s.Values = d.jobValues(ctx, n.Child)
		}
		return s
	}
	task, err := d.taskOf(ctx, n.Job, n.Step, v.Tree.At.Shard, n.Parent.InputChanged, state)
	if err != nil {
		s.Error = errorText(err)
		return s
	}
	s.Task = task
	if len(task.Reasons) > 1 { // the page already shows how the job has ended
		task.Reasons = slices.DeleteFunc(task.Reasons, func(r *apiv1.Reason) bool { return r.GetCode() == "JOB_ENDED" && n.Job == v.Job })
	}
	if len(v.Job.GetSteps()) == 1 && n.Job == v.Job && task.Shard == "" { // the step is the job: say everything once
		if task.Input == v.Values.Input {
			v.Values.Input = value{}
		}
		if task.Result == v.Values.Result {
			v.Values.Result = value{}
		}
		task.Reasons = nil
	}
	if n.HasItems() && task.Shard == "" {
		tasks, _ := d.listTasks(ctx, n.Job, n.Step, maxFailedTasks)
		s.Failures, task.Attempts = items.Groups(tasks), nil
		// That reason counts the attempts of the step itself, which has none. The failures say more.
		task.Reasons = slices.DeleteFunc(task.Reasons, func(r *apiv1.Reason) bool { return r.GetCode() == "DEAD" })
		if n.Step.GetKind() == "map" {
			times, _ := d.itemTimes(ctx, n.Job, n.Step) // optional
			s.Slowest = firstOf(times.Slowest, maxSlowestSelected).Rows
		}
	}
	return s
}

// maxSlowestSelected is how many of a map's slowest items the job page shows.
const maxSlowestSelected = 5

// rootTrace is traceJob for the job that a user has asked for, which may have been submitted so
// recently that only the leader has it.
func (d *dashboard) rootTrace(ctx context.Context, id, ns string) (*jobdetail.Trace, error) {
	trace, err := d.traceJob(ctx, id, ns)
	if connect.CodeOf(err) == connect.CodeNotFound {
		return d.bareTrace(ctx, id, ns)
	}
	return trace, err
}

func (d *dashboard) traceJob(ctx context.Context, id, ns string) (*jobdetail.Trace, error) {
	if reader, ok := d.api.(jobdetail.Reader); ok {
		return reader.TraceJob(ctx, ns, id)
	}
	return d.bareTrace(ctx, id, ns)
}

// bareTrace returns a job without the history of its steps.
func (d *dashboard) bareTrace(ctx context.Context, id, ns string) (*jobdetail.Trace, error) {
	j, err := d.getJob(ctx, id, ns)
	if err != nil {
		return nil, err
	}
	return &jobdetail.Trace{Job: j, Steps: make([]jobdetail.Step, len(j.GetSteps()))}, nil
}

// getJob reads a job from this node's state, or from the leader's if this node does not have it
// yet.
func (d *dashboard) getJob(ctx context.Context, id, ns string) (*apiv1.JobStatus, error) {
	request := &apiv1.GetJobRequest{Id: id, Namespace: ns, Consistency: stale}
	res, err := call(ctx, d.api.GetJob, request)
	if connect.CodeOf(err) == connect.CodeNotFound {
		request.Consistency = apiv1.Consistency_CONSISTENCY_LINEARIZABLE
		res, err = call(ctx, d.api.GetJob, request)
	}
	return res.GetJob(), err
}
