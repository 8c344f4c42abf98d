package clustercmd

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/fanfold/fanfold/cmd/fanfold/internal/apiclient"
	"github.com/fanfold/fanfold/cmd/fanfold/internal/output"
	"github.com/fanfold/fanfold/sdk/api/v1"
	"github.com/fanfold/fanfold/sdk/api/v1/apiv1connect"
)

// checkStateHashes reports what a node's comparisons of state hashes have found. It reports
// nothing for a node that has not compared any yet.
func checkStateHashes(s *apiv1.ClusterStatusResponse) []Finding {
	about := "state of " + s.GetNodeId()
	switch {
	case s.GetDivergedIndex() != 0:
		return []Finding{{about, Fail, fmt.Sprintf("differs from the majority's at log index %d", s.GetDivergedIndex()),
			"stop the node, move its data directory aside (keep it for a bug report), and start it with the same command"}}
	case s.GetDisputedIndex() != 0:
		return []Finding{{about, Fail,
			fmt.Sprintf("differs from another voter's at log index %d, and no majority agrees", s.GetDisputedIndex()),
			"start any voter that is down; see docs/alerts.md#fanfoldstatemismatch"}}
	case s.GetVerifiedIndex() != 0:
		return []Finding{{about, Pass,
			fmt.Sprintf("matched the majority's in the check at log index %d", s.GetVerifiedIndex()), ""}}
	}
	return nil
}

// A node keeps its state within stateFactor times the stored jobs, plus stateAllowance.
const stateFactor, stateAllowance = 3, 512 << 20

// CheckNodeDisk compares a node's disk use with the jobs that it keeps. It reports nothing for a
// node that did not respond, or whose binary does not report its disk.
func CheckNodeDisk(s *apiv1.ClusterStatusResponse) []Finding {
	d := s.GetDisk()
	if d == nil {
		return nil
	}
	size := func(n uint64) string { return output.Bytes(int64(n)) }
	f := Finding{About: "disk of " + s.GetNodeId(), Result: Pass, Says: "free space is unknown"}
	if d.GetReservedBytes() > 0 {
		f.Says = size(d.GetFreeBytes()) + " free"
	}
	if d.GetStateBytes() > 0 {
		f.Says += fmt.Sprintf("; the state takes %s for %s of jobs", size(d.GetStateBytes()), size(d.GetKeptBytes()))
	}
	switch {
	case s.GetDiskFull():
		f.Result, f.Next = Warn, "new jobs need "+size(d.GetReservedBytes())+" free: enlarge the disk, or purge jobs"
	case d.GetStateBytes() > stateFactor*d.GetKeptBytes()+stateAllowance:
		f.Result, f.Next = Warn, "normal for two minutes after a purge; otherwise see docs/operations.md#disk-space"
	}
	return []Finding{f}
}

// CheckIntake reports a cluster that rejects new jobs, or is paused, for lack of disk space.
func CheckIntake(s *apiv1.ClusterStatusResponse) (all []Finding) {
	if why := s.GetDisk().GetRejecting(); why != "" {
		all = append(all, Finding{"submissions", Fail, why,
			"enlarge the disks, or purge jobs: submissions then resume automatically"})
	}
	if ms := s.GetDisk().GetPausedMs(); ms != 0 {
		all = append(all, Finding{"dispatch", Fail,
			"tasks, child jobs and scheduled runs are paused for lack of disk space, since " + time.UnixMilli(ms).UTC().Format(time.RFC3339),
			"enlarge the disks, or delete finished jobs with fanfold queue set QUEUE --keep success:count=N: work then resumes automatically"})
	}
	return all
}

const (
	// An internal error is reported for as long as a failed job is kept by default.
	internalErrorsAge = 7 * 24 * time.Hour
	// A release loop repeats many times a second, so an older report means that it has ended.
	releasesAge = 10 * time.Minute
)

// incidentTexts describes, for each action, what happened to the subject of an internal error.
var incidentTexts = map[string]string{
	"quarantined": "%s was quarantined",
	"rejected":    "a command for %s was rejected",
	"dropped":     "a timer or queue entry of %s was dropped",
	"disabled":    "the timer of %s was disabled",
	"paused":      "%s was paused",
	"recounted":   "the jobs of %s were recounted",
}

// CheckIncidents reports recent internal errors, and tasks that are released repeatedly.
func CheckIncidents(s *apiv1.ClusterStatusResponse) (all []Finding) {
	now := time.UnixMilli(cmp.Or(s.GetWallMs(), s.GetNowMs()))
	for _, e := range s.GetInternalErrors() {
		at := time.UnixMilli(e.GetAtMs())
		if now.Sub(at) > internalErrorsAge {
			continue
		}
		what := fmt.Sprintf(cmp.Or(incidentTexts[e.GetAction()], "%s was affected"), cmp.Or(e.GetSubject(), "the cluster"))
		says := fmt.Sprintf("%s at %s (%s, log entry %d)", what, at.UTC().Format(time.RFC3339),
			e.GetOperation(), e.GetIndex())
		all = append(all, Finding{"internal error", Warn, says,
			"report the bug with the node's log; see docs/alerts.md#fanfoldinternalerror"})
	}
	for _, r := range s.GetReleasedTasks() {
		if now.Sub(time.UnixMilli(r.GetAtMs())) > releasesAge {
			continue
		}
		says := fmt.Sprintf("workers keep releasing step %s of job %s without running it to the end",
			r.GetStep(), r.GetJob())
		all = append(all, Finding{"repeated releases", Warn, says,
			"fanfold job attempts " + r.GetJob() + " names the workers; check their logs"})
	}
	return all
}

// maxNamed limits the queues or workers that one finding lists.
const maxNamed = 10

// checkQueues reports queues that have waiting tasks and no worker, tasks that wait for isolation,
// and workers with stuck handlers. It reads the node's own state, so that it does not wait for a
// leader.
func checkQueues(ctx context.Context, client *apiclient.Client) []Finding {
	ctx, cancel := context.WithTimeout(ctx, checkTimeout)
	defer cancel()
	const stale = apiv1.Consistency_CONSISTENCY_STALE
	namespaces, err := apiclient.Call(ctx, client, apiv1connect.FanfoldClient.ListNamespaces,
		&apiv1.ListNamespacesRequest{Consistency: stale})
	if err != nil {
		return nil // the node checks report the cause, or the token has no read access
	}
	var unserved, stuck []string
	var allQueues []*apiv1.Queue
	for _, namespace := range namespaces.GetNamespaces() {
		name := namespace.GetName()
		queues, err := apiclient.Call(ctx, client, apiv1connect.FanfoldClient.ListQueues,
			&apiv1.ListQueuesRequest{Namespace: name, Consistency: stale})
		var workers *apiv1.ListWorkersResponse
		if err == nil {
			workers, err = apiclient.Call(ctx, client, apiv1connect.FanfoldClient.ListWorkers,
				&apiv1.ListWorkersRequest{Namespace: name, Consistency: stale})
		}
		if err != nil {
			return []Finding{{"queues", Warn, fmt.Sprintf("cannot check namespace %s: %v", name, err),
				"see fanfold queue list"}}
		}
		unserved = append(unserved, unservedQueues(queues.GetQueues(), workers.GetWorkers())...)
		allQueues = append(allQueues, queues.GetQueues()...)
		for _, w := range workers.GetWorkers() {
			if w.GetStuck() > 0 {
				stuck = append(stuck, fmt.Sprintf("%q (%d slots)", w.GetName(), w.GetStuck()))
			}
		}
	}
	var all []Finding
	if len(unserved) > 0 {
		all = append(all, Finding{"queues", Warn, "tasks are waiting, and no worker serves " + firstNamed(unserved),
			"start a worker for the queue, or add it to a worker's queues"})
	}
	if len(stuck) > 0 {
		all = append(all, Finding{"workers", Warn, "handlers that have timed out still hold slots on " + firstNamed(stuck),
			"make the handlers return when their context ends, and restart the workers"})
	}
	return append(all, CheckIsolation(allQueues)...)
}

// CheckIsolation reports the queues in which tasks wait because they may have crashed workers.
func CheckIsolation(queues []*apiv1.Queue) []Finding {
	var names []string
	for _, q := range queues {
		if q.GetIsolated() > 0 {
			names = append(names, describeQueue(q, q.GetIsolated()))
		}
	}
	if len(names) == 0 {
		return nil
	}
	return []Finding{{"isolation", Warn, "tasks have lost their workers repeatedly, and wait to run in isolation in " + firstNamed(names),
		"look for crashes in the workers' logs; if the workers were evicted, wait, or run fanfold job retry-now on a waiting job"}}
}

func describeQueue(q *apiv1.Queue, waiting uint64) string {
	name := q.GetName()
	if q.GetNamespace() != "default" {
		name += " in namespace " + q.GetNamespace()
	}
	return fmt.Sprintf("queue %s (%d waiting)", name, waiting)
}

// unservedQueues describes the queues of one namespace whose waiting tasks no worker would take.
func unservedQueues(queues []*apiv1.Queue, workers []*apiv1.Worker) (names []string) {
	served := map[string]bool{}
	for _, w := range workers {
		for _, q := range w.GetQueues() {
			served[q.GetQueue()] = served[q.GetQueue()] || !w.GetAway() && !w.GetDraining()
		}
	}
	for _, q := range queues {
		if q.GetPending() == 0 || q.GetPaused() || served[q.GetName()] {
			continue
		}
		names = append(names, describeQueue(q, q.GetPending()))
	}
	return names
}

func firstNamed(names []string) string {
	if len(names) > maxNamed {
		names = append(slices.Clone(names[:maxNamed]), fmt.Sprintf("and %d more", len(names)-maxNamed))
	}
	return strings.Join(names, ", ")
}
