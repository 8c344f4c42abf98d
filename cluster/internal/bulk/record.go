package bulk

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/fanfold/fanfold/dag/wording"
	"github.com/fanfold/fanfold/fsm"
	"github.com/fanfold/fanfold/fsm/fsmpb"
	apiv1 "github.com/fanfold/fanfold/sdk/api/v1"
)

// defaultRate is in jobs per second.
const defaultRate = 5000

// Command validates a request, and returns the command that starts its operation.
func Command(m *fsm.Machine, id fsm.JobID, namespace string, q *apiv1.StartBulkRequest) (*fsmpb.StartRedrive, error) {
	op := q.GetOperation()
	s, err := Parse(m, namespace, op)
	if err != nil {
		return nil, err
	}
	c := &fsmpb.StartRedrive{
		Id: id[:], Namespace: namespace, Jobs: q.GetJobs(), PeriodMs: q.GetPeriodMs(), Reason: q.GetReason(),
		Bulk: &fsmpb.Bulk{
			Action: s.Action, CutoffMs: op.GetCutoff(), Resend: op.GetResend(), Descendants: s.descendants,
			Answers: s.answers, Force: s.force,
		},
	}
	if c.Reason == "" && s.Action == fsmpb.Bulk_CANCEL {
		c.Reason = "bulk operation " + id.String() // a search for the ID then finds exactly its jobs
	}
	if c.Jobs == 0 && c.PeriodMs == 0 {
		c.Jobs = defaultRate
		c.PeriodMs = 1000
	}
	// A repeated request must have the same bytes to be recognized.
	c.Bulk.Request, err = proto.MarshalOptions{Deterministic: true}.Marshal(q)
	return c, err
}

func requestOf(op fsm.BulkView) (*apiv1.StartBulkRequest, error) {
	q := new(apiv1.StartBulkRequest)
	if err := proto.Unmarshal(op.Start.GetBulk().GetRequest(), q); err != nil {
		return nil, invalid("the request of bulk operation %s cannot be read: %v", op.ID, err)
	}
	return q, nil
}

// List returns the operations of a namespace.
func List(v *fsm.View, namespace string) ([]*apiv1.BulkStatus, error) {
	all, err := v.Bulks()
	var list []*apiv1.BulkStatus
	for _, op := range all {
		if op.Start.GetNamespace() != namespace {
			continue
		}
		request, err := requestOf(op)
		if err != nil {
			return nil, err
		}
		list = append(list, &apiv1.BulkStatus{
			Id: op.ID.String(), State: op.State.String(), StartedMs: op.StartedMS, EndedMs: op.EndedMS,
			Request: request, Filter: Describe(request.GetOperation().GetFilter()),
			Done: op.Done, Rejected: op.Refused, LastRejection: wording.Text(op.Refusal), Waiting: op.Waiting,
		})
	}
	return list, err
}

// maxDescribedPairs limits a description, which is also made of requests that are not validated.
const maxDescribedPairs = 32

// Describe returns a filter in one line, such as: queue "mail", error "status 401".
func Describe(f *apiv1.ListJobsRequest) string {
	var parts []string
	text := func(name, value string) {
		if value != "" {
			parts = append(parts, fmt.Sprintf("%s %.200q", name, value))
		}
	}
	pairs := func(kind string, values map[string]string) {
		names := slices.Sorted(maps.Keys(values))
		for _, name := range names[:min(len(names), maxDescribedPairs)] {
			text(kind, name+"="+values[name])
		}
	}
	instant := func(name string, ms int64) {
		if ms != 0 {
			name = strings.TrimSpace(fmt.Sprintf("%.8s %s", strings.ToLower(f.GetTime().GetOf()), name))
			parts = append(parts, name+" "+time.UnixMilli(ms).UTC().Format(time.RFC3339))
		}
	}
	text("state", f.GetState())
	text("workflow", f.GetWorkflow())
	text("queue", f.GetQueue())
	text("task", f.GetTask())
	text("fairness key", f.GetPartition())
	pairs("input field", f.GetWhereInput())
	pairs("attribute", f.GetWhere())
	text("error", f.GetError())
	text("error group", f.GetFingerprint())
	text("text", f.GetText())
	text("parent", f.GetPartOf())
	instant("since", f.GetTime().GetSinceMs())
	instant("until", f.GetTime().GetUntilMs())
	if f.GetScheduled() {
		parts = append(parts, "delayed")
	}
	if f.GetWaiting() {
		parts = append(parts, "waiting to start")
	}
	if f.GetWithErrors() {
		parts = append(parts, "with errors")
	}
	if parts == nil {
		return "all jobs"
	}
	return strings.Join(parts, ", ")
}
