package dashboard

import (
	"strconv"
	"strings"

	"github.com/fanfold/fanfold/cluster/statusview"
	apiv1 "github.com/fanfold/fanfold/sdk/api/v1"
)

// alert is a reason why tasks wait, with a link to the details.
type alert struct {
	Severe      bool
	Title, Text string
	Href        string
}

// problem is a card or a line of the overview.
type problem struct {
	*apiv1.Problem
	Href    string // the page that shows the cause
	JobHref string // the page of an affected job, if Href is another
}

// problemsOf links problems to their pages, and separates the severe ones and those that have ended.
func problemsOf(ns string, all []*apiv1.Problem) (severe, others, ended []problem) {
	for _, p := range all {
		card := problem{Problem: p, Href: problemPage(ns, p)}
		if job := taskPage(ns, p.GetJob(), "", nil); p.GetJob() != "" && job != card.Href {
			card.JobHref = job
		}
		switch {
		case p.GetEndedMs() != 0:
			ended = append(ended, card)
		case p.GetSevere():
			severe = append(severe, card)
		default:
			others = append(others, card)
		}
	}
	return severe, others, ended
}

func problemPage(ns string, p *apiv1.Problem) string {
	switch code := p.GetCode(); {
	case code == statusview.ClusterProblemCode:
		return "cluster"
	case code == "NOT_COMPENSATED" && p.GetJob() != "": // it may not be in the dead-letter queue
		return taskPage(ns, p.GetJob(), "", nil)
	case code == "UNCERTAIN_EFFECTS" && p.GetJob() != "":
		return taskPage(ns, p.GetJob(), "", nil)
	case code == "DEAD_JOBS", code == "JOBS_FAILING", code == "UNCERTAIN_EFFECTS", code == "NOT_COMPENSATED":
		return address("errors", "namespace", ns)
	case code == "SCHEDULE_FAILING", code == "SCHEDULE_REJECTED", code == "SCHEDULE_BLOCKED":
		return address("schedules", "namespace", ns)
	case code == "WEBHOOK_FAILING":
		return address("webhooks", "namespace", ns)
	case (code == "INTERRUPTED" || code == "KEY_HELD") && p.GetJob() != "":
		return taskPage(ns, p.GetJob(), p.GetStep(), p.Shard)
	case code == "SLOW_ATTEMPT" && strings.HasSuffix(p.GetTask(), ".reduce"): // the job's page shows a skew
		return taskPage(ns, p.GetJob(), "", nil)
	case code == "WORKER_LOST":
		return address("workers", "namespace", ns) + "#lost"
	case code == "WORKER_STUCK", code == "WORKER_FAILING", code == "INTERRUPTED":
		return address("workers", "namespace", ns)
	case p.GetJob() != "" && (code == "SLOW_ATTEMPT" || code == "NOT_STOPPING" || code == "ISOLATION" || code == "HELD"):
		return taskPage(ns, p.GetJob(), p.GetStep(), p.Shard)
	case p.GetTask() != "":
		return address("tasktype", "namespace", ns, "name", p.GetTask())
	case p.GetQueue() != "":
		return address("queue", "namespace", ns, "name", p.GetQueue())
	case code == "SLOW_ATTEMPT", code == "NOT_STOPPING": // the rest sum up several problems
		return address("workers", "namespace", ns)
	case code == "FAILING", code == "EXPIRING", code == "HELD", code == "NO_WORKER_FOR_TASK":
		return address("tasktypes", "namespace", ns)
	}
	return address("queues", "namespace", ns)
}

// taskPage returns the address of an item's page, or that of its job if shard is nil.
func taskPage(ns, job, step string, shard *uint64) string {
	if shard == nil {
		return address("job", "namespace", ns, "id", job)
	}
	return address("task", "namespace", ns, "id", job, "step", step, "shard", strconv.FormatUint(*shard, 10))
}

// lostWorker is a row of the workers page.
type lostWorker struct {
	*apiv1.LostWorker
	Held []lostTask
	More uint32 // tasks that are not named
}

type lostTask struct {
	Name, Href string
	Dead       bool
}

func lostWorkersOf(ns string, lost []*apiv1.LostWorker) (rows []lostWorker) {
	for _, w := range lost {
		row := lostWorker{LostWorker: w, More: w.GetRequeued() + w.GetDead() - uint32(len(w.GetTasks()))}
		for _, t := range w.GetTasks() {
			row.Held = append(row.Held, lostTask{statusview.LostTask(t), taskPage(ns, t.GetJob(), t.GetStep(), t.Shard), t.GetDead()})
		}
		rows = append(rows, row)
	}
	return rows
}
