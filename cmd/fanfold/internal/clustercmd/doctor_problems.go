package clustercmd

import (
	"cmp"
	"context"
	"fmt"
	"strings"

	"github.com/fanfold/fanfold/cmd/fanfold/internal/apiclient"
	apiv1 "github.com/fanfold/fanfold/sdk/api/v1"
	"github.com/fanfold/fanfold/sdk/api/v1/apiv1connect"
)

// problemSubjects gives the name of the check for a problem's code. The default is "queues".
var problemSubjects = map[string]string{
	"FAILING": "tasks", "HELD": "tasks", "SLOW_ATTEMPT": "tasks", "NO_WORKER_FOR_TASK": "tasks", "ISOLATION": "isolation",
	"NOT_COMPENSATED": "tasks", "UNCERTAIN_EFFECTS": "tasks", "SCHEDULE_BLOCKED": "tasks", "KEY_HELD": "tasks",
	"WORKER_STUCK": "workers", "WORKER_LOST": "workers", "WORKER_FAILING": "workers", "NOT_STOPPING": "workers", "INTERRUPTED": "workers",
	"GRAPH_CONFLICT": "workers", "DEAD_JOBS": "tasks", "SCHEDULE_REJECTED": "tasks", "WEBHOOK_FAILING": "webhooks",
	"JOBS_FAILING": "tasks", "SCHEDULE_FAILING": "tasks",
}

// maxNamespaceFailures ends the checks of a cluster that cannot answer, where each costs a timeout.
const maxNamespaceFailures = 3

// checkNamespaces reports the problems of every namespace. It does not wait for a leader. The
// evidence can quote the errors and fairness keys of jobs.
func checkNamespaces(ctx context.Context, client *apiclient.Client, withEvidence bool) (all []Finding) {
	listing, cancel := context.WithTimeout(ctx, checkTimeout)
	defer cancel()
	namespaces, err := apiclient.Call(listing, client, apiv1connect.FanfoldClient.ListNamespaces,
		&apiv1.ListNamespacesRequest{Consistency: apiv1.Consistency_CONSISTENCY_STALE})
	if err != nil {
		return nil // the node checks report the cause, or the token has no read access
	}
	failures := 0
	for _, namespace := range namespaces.GetNamespaces() {
		problems, err := listProblems(ctx, client, namespace.GetName())
		if err != nil {
			failures++
			all = append(all, Finding{"queues", Warn, fmt.Sprintf("cannot check namespace %s: %v", namespace.GetName(), err), "see fanfold queue list"})
		}
		if ctx.Err() != nil || failures == maxNamespaceFailures {
			return all
		}
		for _, p := range problems {
			if !withEvidence {
				p.Evidence = ""
			}
			all = append(all, problemFinding(namespace.GetName(), p))
		}
	}
	return all
}

func listProblems(ctx context.Context, client *apiclient.Client, namespace string) ([]*apiv1.Problem, error) {
	ctx, cancel := context.WithTimeout(ctx, checkTimeout)
	defer cancel()
	res, err := apiclient.Call(ctx, client, apiv1connect.FanfoldClient.ListProblems, &apiv1.ListProblemsRequest{Namespace: namespace})
	return res.GetProblems(), err
}

// problemFinding never fails a check: the exit code is about the cluster, not its workload.
func problemFinding(namespace string, p *apiv1.Problem) Finding {
	f := Finding{About: cmp.Or(problemSubjects[p.GetCode()], "queues"), Result: Warn, Says: p.GetTitle(), Next: nextStep(p)}
	if namespace != "default" {
		f.Says += " in namespace " + namespace
	}
	if p.GetSevere() {
		f.Says += " (severe)"
	}
	f.Says = strings.TrimSpace(f.Says + ". " + p.GetEvidence())
	if p.GetEndedMs() != 0 {
		f.Result = Pass
	}
	return f
}

func nextStep(p *apiv1.Problem) string {
	return strings.TrimSpace(p.GetAdvice() + " Run: " + p.GetCommand())
}
