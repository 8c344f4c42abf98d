package problems

import (
	"fmt"
	"strings"

	"github.com/fanfold/fanfold/cluster/internal/humanize"
	"github.com/fanfold/fanfold/dag/wording"
	"github.com/fanfold/fanfold/fsm"
	apiv1 "github.com/fanfold/fanfold/sdk/api/v1"
)

const quotaAdvice = "Add workers, cancel or purge jobs, or raise the quota."

// fullQuotas finds the quotas that reject the namespace's submissions.
func (f *Facts) fullQuotas() (all []found) {
	if f.ClusterFull { // without figures, which a token that is scoped to the namespace may not read
		all = append(all, found{&apiv1.Problem{
			Severe: true, Title: "The cluster rejects new jobs",
			Evidence: "It has reached its quota." + f.keptEvidence(),
			Advice:   quotaAdvice, Command: "fanfold cluster budget",
		}, "the cluster"})
	}
	used := fsm.JobUsage{Jobs: f.Usage.Used.Jobs, Bytes: f.Usage.Used.Bytes}
	if p, raised := fullQuota(used, fsm.JobUsage{Jobs: f.Usage.Quota.Jobs, Bytes: f.Usage.Quota.Bytes}); p != nil {
		p.Title = "Namespace " + f.Namespace + " rejects new jobs"
		if quota := f.Usage.Quota.Bytes; quota > 0 && used.Bytes >= quota {
			p.Evidence += f.keptEvidence()
		}
		words := []string{"namespace", "set"}
		for _, limit := range raised {
			words = append(words, "--"+limit)
		}
		p.Command = wording.CommandOn("default", f.Namespace, words...) // it has no flag --namespace
		all = append(all, found{p, "the namespace"})
	}
	for _, q := range f.Queues {
		jobs := q.GetJobs().GetUnfinished()
		budget := q.GetSettings().GetBudget()
		used := fsm.JobUsage{Jobs: jobs.GetJobs(), Bytes: jobs.GetBytes()}
		if p, raised := fullQuota(used, fsm.JobUsage{Jobs: budget.GetJobs(), Bytes: budget.GetBytes()}); p != nil {
			p.Queue = q.GetName()
			p.Title = "Queue " + p.Queue + " rejects new jobs"
			p.Command = f.commandOn(p.Queue, "queue", "set", "--budget", strings.Join(raised, ","))
			all = append(all, found{p, p.Queue})
		}
	}
	return all
}

// keptEvidence names the stuck compensations, whose space no retention frees.
func (f *Facts) keptEvidence() string {
	n := len(f.FailedCompensations) + len(f.MissingCompensations)
	if n == 0 {
		return ""
	}
	return fmt.Sprintf(" Retention keeps the jobs of %s, which %s measures.",
		humanize.Plural(uint64(n), "stuck compensation"),
		wording.CommandOn("default", f.Namespace, "namespace", "storage"))
}

// fullQuota returns a problem if a quota is reached. raised has all of its limits, as in
// "jobs=200", with those that are reached set to twice their use.
func fullQuota(used, quota fsm.JobUsage) (p *apiv1.Problem, raised []string) {
	var evidence []string
	check := func(key string, used, limit uint64, what string, format func(uint64) string) {
		if limit == 0 {
			return
		}
		if used >= limit {
			evidence = append(evidence, fmt.Sprintf("%s: %s, with a quota of %s.", what, format(used), format(limit)))
			limit = 2 * used
		}
		raised = append(raised, fmt.Sprintf("%s=%d", key, limit))
	}
	check("jobs", used.Jobs, quota.Jobs, "Unfinished jobs", humanize.Count)
	check("bytes", used.Bytes, quota.Bytes, "Inputs and results", humanize.Bytes)
	if evidence == nil {
		return nil, nil
	}
	return &apiv1.Problem{Severe: true, Evidence: strings.Join(evidence, " "), Advice: quotaAdvice}, raised
}

// rejectedSchedules finds the schedules whose latest run has created no job.
func (f *Facts) rejectedSchedules() (all []found) {
	for _, s := range f.Schedules {
		if s.Set.GetPaused() || len(s.Recent) == 0 || s.Recent[0].Outcome != fsm.TickRefused {
			continue
		}
		name := s.Set.GetName()
		all = append(all, found{&apiv1.Problem{
			Severe: true, Title: "The latest run of schedule " + name + " was rejected",
			Evidence: fmt.Sprintf("It has lost %s in all. The reason, %s ago: %s",
				humanize.Plural(s.Refused, "run"), f.age(s.Recent[0].AtMS), wording.Text(s.Recent[0].Reason)),
			Advice:  "Fix the cause. Then wait for the next run, or start one now.",
			Command: f.commandOn(name, "schedule", "trigger"),
		}, name})
	}
	return all
}
