package claim

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"path"
	"sync"
	"syscall"
	"time"

	"github.com/cespare/xxhash/v2"

	"github.com/fanfold/fanfold/sdk"
	apiv1 "github.com/fanfold/fanfold/sdk/api/v1"
	"github.com/fanfold/fanfold/sdk/data/internal/store"
	"github.com/fanfold/fanfold/sdk/internal/private"
)

// IDLen is the number of digits in an owner's ID. They must fit into the temporary name of a staged
// file; see mapreduce.TempNameLen.
const IDLen = 12

// LastStep is the name of the step with which an export job's claim ends.
const LastStep = "end"

// If nobody can tell whether its owner runs, a claim counts for this long after it or its last
// heartbeat was written.
const (
	stagingTimeout = 24 * time.Hour
	// turnTimeout allows for the workers of release 0.9, which send a heartbeat once a minute.
	turnTimeout = 2 * time.Minute
	// processTimeout replaces both for an export without a job, which sends heartbeats throughout.
	processTimeout = time.Minute
)

// Owner is an export in a job, or one that a process runs by itself.
type Owner struct {
	ID string `json:"-"` // it is in the file's name

	Cluster   string `json:"cluster,omitempty"`
	Namespace string `json:"namespace,omitempty"`
	Job       string `json:"job,omitempty"`
	Step      string `json:"step,omitempty"` // the full name of LastStep

	Host string `json:"host,omitempty"`
	PID  int    `json:"pid,omitempty"`
}

func formatID(n uint64) string { return fmt.Sprintf("%0*d", IDLen, n%1e12) }

// OfTask returns the export to which the running task belongs.
func OfTask(ctx context.Context) Owner {
	info := sdk.Info(ctx)
	nesting, _ := path.Split(info.Step)
	return OfJob(info.Job, nesting+LastStep)
}

// OfJob returns the export that ends with a step of a job.
func OfJob(job, step string) Owner {
	return Owner{ID: formatID(xxhash.Sum64String(job + step)), Job: job, Step: step}
}

// inProcess has the IDs from OfProcess that are not done.
var inProcess sync.Map

// OfProcess returns a new export without a job, which runs until done is called.
func OfProcess() (o Owner, done func()) {
	o = Owner{ID: formatID(rand.Uint64()), PID: os.Getpid()}
	o.Host, _ = os.Hostname()
	inProcess.Store(o.ID, true)
	return o, func() { inProcess.Delete(o.ID) }
}

// IsJob reports whether the owner is from OfTask.
func (o Owner) IsJob() bool { return o.Job != "" }

// ask calls KnownJobs from a task. The response is nil if the token or the cluster rejects it.
func ask(ctx context.Context, q *apiv1.KnownJobsRequest) (*apiv1.KnownJobsResponse, error) {
	known, err := private.Of(sdk.ClientOf(ctx)).KnownJobs(ctx, q)
	if errors.Is(err, sdk.ErrDenied) || errors.Is(err, errors.ErrUnsupported) {
		return nil, nil
	}
	return known, err
}

// WhileActive returns a context for a task of an export, with a store.Recheck. A worker that is cut
// off does not know that its task has finished elsewhere, and may reach the store before the cluster.
func WhileActive(ctx context.Context) context.Context {
	return store.WithRecheck(ctx, func(ctx context.Context) (bool, error) {
		info := sdk.Info(ctx)
		known, err := ask(ctx, &apiv1.KnownJobsRequest{Ids: []string{info.Job}, Step: info.Step})
		if known == nil {
			return err == nil, err
		}
		if len(known.Jobs) == 0 {
			return false, nil
		}
		return known.Jobs[0].GetStepActive(), nil
	})
}

// located adds the cluster and namespace to the running export.
func (o Owner) located(ctx context.Context) (Owner, error) {
	if !o.IsJob() {
		return o, nil
	}
	known, err := ask(ctx, &apiv1.KnownJobsRequest{})
	o.Cluster = known.GetClusterId()
	o.Namespace = known.GetNamespace()
	return o, err
}

// status is what one export can find out about another.
type status int

const (
	unknown status = iota
	running
	stopped
)

func (o Owner) statusOf(ctx context.Context, other Owner) (status, error) {
	switch {
	case !other.IsJob():
		return other.processStatus(), nil
	case !o.IsJob():
		return unknown, nil
	}
	known, err := ask(ctx, &apiv1.KnownJobsRequest{
		Namespace: other.Namespace, Ids: []string{other.Job}, Step: other.Step,
	})
	switch {
	case known == nil, known.GetClusterId() != other.Cluster:
		return unknown, err
	case len(known.Jobs) == 0:
		return stopped, nil
	case known.Jobs[0].StepActive == nil: // the claim names no step
		return unknown, nil
	case known.Jobs[0].GetStepActive():
		return running, nil
	}
	return stopped, nil
}

// processStatus never takes another process for running, because its ID may have been reused.
func (o Owner) processStatus() status {
	if _, found := inProcess.Load(o.ID); found {
		return running
	}
	if host, _ := os.Hostname(); host != o.Host || o.PID <= 0 {
		return unknown
	}
	process, err := os.FindProcess(o.PID)
	if err != nil {
		return stopped
	}
	defer process.Release()
	if o.PID == os.Getpid() || errors.Is(process.Signal(syscall.Signal(0)), os.ErrProcessDone) {
		return stopped
	}
	return unknown
}

// isLive reports whether the export must respect another claim.
func (c Claim) isLive(ctx context.Context, e entry, timeout time.Duration) (bool, error) {
	if status, err := c.Owner.statusOf(ctx, e.Owner); status != unknown || err != nil {
		return status == running, err
	}
	if !e.Owner.IsJob() {
		timeout = min(timeout, processTimeout)
	}
	isRecent := func(t time.Time) bool { return time.Since(t).Abs() < timeout }
	if isRecent(e.Written) {
		return true, nil
	}
	if found, err := store.HasFile(ctx, c.Destination, heartbeatName(e.Owner)); !found {
		return false, err
	}
	var heartbeat time.Time
	err := readJSON(ctx, c.Destination, heartbeatName(e.Owner), &heartbeat)
	return isRecent(heartbeat), err
}

// firstLive returns the owner of the first live claim, or nil.
func (c Claim) firstLive(ctx context.Context, claims []entry, timeout time.Duration) (*Owner, error) {
	for _, e := range claims {
		if live, err := c.isLive(ctx, e, timeout); err != nil {
			return nil, err
		} else if live {
			return &e.Owner, nil
		}
	}
	return nil, nil
}

// IsFinal reports whether no further attempt follows a task's error, unless its job is retried.
func IsFinal(ctx context.Context, err error) bool {
	if cause := context.Cause(ctx); cause != nil {
		return errors.Is(cause, sdk.ErrJobCanceled) || errors.Is(cause, sdk.ErrJobFailed)
	}
	return private.StaticOf[sdk.Client]().IsPermanent(err)
}
