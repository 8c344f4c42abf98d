package streaming

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/fanfold/fanfold/cmd/fanfold/internal/resume"
	"github.com/fanfold/fanfold/sdk"
	"github.com/fanfold/fanfold/sdk/api/exportjob"
	"github.com/fanfold/fanfold/sdk/api/mapreduce"
	apiv1 "github.com/fanfold/fanfold/sdk/api/v1"
	"github.com/fanfold/fanfold/sdk/data"
)

// dependencies tracks what the commands name: all together, because one may write what another
// reads, and for each phase, because a change to the reducer leaves the map phase valid.
type dependencies struct{ all, mapping, reducing *resume.Watch }

func (c *Config) watch() dependencies {
	versions := new(resume.Versions)
	mappers, reducers := argsOf(c.Spec.Mapper, c.Spec.Combiner), argsOf(c.Spec.Reducer)
	d := dependencies{
		all:      resume.NewWatch(versions, c.Files, c.Spec.Env, slices.Concat(mappers, reducers)...),
		reducing: resume.NewWatch(versions, c.Files, c.Spec.Env, reducers...),
	}
	// A declared file belongs to both phases unless it is a script of the reducer alone.
	mapped := resume.NewWatch(versions, nil, nil, mappers...).Names.Paths
	files := slices.DeleteFunc(slices.Clone(c.Files), func(path string) bool {
		path = filepath.Clean(path)
		return d.reducing.Names.Paths[path].Code() && mapped[path] == 0
	})
	d.mapping = resume.NewWatch(versions, files, c.Spec.Env, mappers...)
	return d
}

// observe is called after each local process. It records the files that the commands write, and
// fails if a script has changed, because the job would mix the results of two versions.
func (s *session) observe(always bool) error {
	if err := s.all.Verify(); err != nil {
		return sdk.Permanent(err)
	}
	written := s.all.Look(always)
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.checkpoint.Outputs.Add(written) == nil {
		return nil
	}
	return s.state.save(s.checkpoint)
}

// resume continues the job of an earlier run and returns true, or discards the job if its results
// are out of date.
func (s *session) resume(ctx context.Context) (bool, error) {
	earlier, err := s.state.load()
	if earlier.Job == "" {
		return false, err
	}
	if earlier.Export != "" { // if its run was killed, it may still be writing
		if err := s.stopExport(ctx, earlier.Export); err != nil {
			return false, err
		}
		s.removeProbe(ctx, exportjob.ProbeName(earlier.Export))
	}
	status, err := s.client.Status(ctx, earlier.Job)
	if errors.Is(err, sdk.ErrNotFound) {
		return false, s.removeFiles(ctx, earlier)
	} else if err != nil {
		return false, err
	}
	state := sdk.StateOf(status)
	if s.Fresh || state == sdk.Canceled {
		return false, s.discard(ctx, earlier)
	}
	if reason := s.whyStartOver(earlier, status); reason != "" {
		fmt.Fprintln(s.Err, reason+": starting over")
		return false, s.discard(ctx, earlier)
	}
	s.checkpoint.Job, s.checkpoint.Origin, s.checkpoint.Outputs = earlier.Job, earlier.Origin, earlier.Outputs
	s.keepCopySlow(earlier, status)
	if earlier.Reducer != s.Spec.Reducer || s.reducing.Stale(earlier.Reduce, earlier.Outputs) != nil {
		return s.reduceAgain(ctx, earlier)
	}
	kept := fmt.Sprintf("keeping %d map and %d reduce results", stepOf(status, "map").GetSucceeded(), stepOf(status, "reduce").GetSucceeded())
	if state != sdk.Failure {
		fmt.Fprintf(s.Err, "resuming job %s: %s\n", earlier.Job, kept)
		return true, nil
	}
	fmt.Fprintf(s.Err, "retrying the failed tasks of job %s: %s\n", earlier.Job, kept)
	if stepOf(status, "map").GetSucceeded() > 0 {
		fmt.Fprintln(s.Err, resume.Unseen)
	}
	return true, s.client.Retry(ctx, earlier.Job)
}

// keepCopySlow says so if a resumed job ignores a change of --copy-slow, which is in its graph.
func (s *session) keepCopySlow(earlier checkpoint, status *sdk.JobStatus) {
	s.checkpoint.CopySlow = earlier.CopySlow
	if earlier.CopySlow != s.CopySlow && sdk.StateOf(status) != sdk.Success {
		fmt.Fprintf(s.Err, "warning: the job keeps --copy-slow=%v from its first run: add --fresh to change that\n",
			earlier.CopySlow)
	}
}

// whyStartOver returns why no result of an earlier job can be kept, or "".
func (s *session) whyStartOver(earlier checkpoint, status *sdk.JobStatus) string {
	const since = " has changed since the last run"
	stale := s.mapping.Stale(earlier.Map, earlier.Outputs)
	switch {
	case earlier.Inputs != s.checkpoint.Inputs:
		return "an input" + since
	case stale != nil:
		return resume.List(stale) + since
	case earlier.Store != s.checkpoint.Store:
		return data.AddressVariable + since
	case earlier.Remote != s.checkpoint.Remote:
		return "a command, an option or the list of shipped files" + since
	// A job keeps the data store that it was planned with, and the workers' setting is not visible.
	case strings.Contains(status.GetError().GetMessage(), mapreduce.StoreVariable):
		return "the last run did not reach its data store"
	}
	return ""
}

func stepOf(status *sdk.JobStatus, name string) *apiv1.StepStatus {
	for _, step := range status.GetSteps() {
		if step.GetName() == name {
			return step
		}
	}
	return nil
}

// reduceAgain continues a job whose reducer has changed. It returns false if the results of the map
// phase are gone.
func (s *session) reduceAgain(ctx context.Context, earlier checkpoint) (bool, error) {
	// Stop the job first, so that its progress is final.
	if err := s.cancel(ctx, earlier.Job); err != nil {
		return false, err
	}
	status, err := s.client.Status(ctx, earlier.Job)
	if err != nil {
		return false, err
	}
	const reason = "the reducer has changed since the last run"
	if sdk.State(stepOf(status, "reduce").GetState()) == sdk.Success {
		fmt.Fprintln(s.Err, reason+": starting over")
		return false, s.discard(ctx, earlier)
	}
	fmt.Fprintf(s.Err, "%s: keeping %d map results\n", reason, stepOf(status, "map").GetSucceeded())
	// A retry would keep the partitions that the old reducer has finished.
	fork := stepOf(status, "reduce").GetSucceeded() > 0
	if fork {
		s.checkpoint.Job = sdk.NewJobID()
	}
	if err := s.ship(ctx, s.checkpoint.Job); err != nil {
		return false, err
	}
	if err := s.state.save(s.checkpoint); err != nil {
		return false, err
	}
	if !fork {
		return true, s.client.Retry(ctx, earlier.Job)
	}
	_, err = s.client.Fork(ctx, earlier.Job, "reduce", func(_ *sdk.Client, request *apiv1.ForkJobRequest) error {
		request.NewId = s.checkpoint.Job
		return nil
	}, sdk.WithAnswers(sdk.Answers{Repeat: []string{"*"}})) // the user has changed the reducer in order to run it again
	return true, err
}

// cancel cancels a job unless it has finished.
func (s *session) cancel(ctx context.Context, job string) error {
	if err := s.client.Cancel(ctx, job, "its command line was run again after a change"); !errors.Is(err, sdk.ErrConflict) {
		return err
	}
	return nil
}

func (s *session) discard(ctx context.Context, earlier checkpoint) error {
	if err := s.cancel(ctx, earlier.Job); err != nil {
		return err
	}
	return s.removeFiles(ctx, earlier)
}

// removeFiles deletes the files of a job on an embedded node. In a cluster, the workers delete
// them.
func (s *session) removeFiles(ctx context.Context, c checkpoint) error {
	if s.Cluster != "" {
		return nil
	}
	store, err := data.Open(cmp.Or(c.Store, s.state.path("store")))
	for _, job := range slices.Compact([]string{c.Job, c.Origin}) {
		if err == nil && job != "" {
			// The node cannot be asked: it has stopped, or has replaced the one that ran the job.
			_, err = mapreduce.ClearJob(ctx, store, mapreduce.JobDir(job), nil)
		}
	}
	if c.Store != s.checkpoint.Store {
		return nil // the earlier store may be gone, which must not prevent the use of another
	}
	return err
}

// forget makes the next run start over.
func (s *session) forget() error { return os.Remove(s.state.path("checkpoint")) }
