package streaming

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"path"
	"slices"
	"strings"
	"time"

	"github.com/fanfold/fanfold/cluster/statusview"
	"github.com/fanfold/fanfold/cmd/fanfold/internal/output"
	"github.com/fanfold/fanfold/sdk"
	"github.com/fanfold/fanfold/sdk/api/exportjob"
	"github.com/fanfold/fanfold/sdk/api/mapreduce"
	apiv1 "github.com/fanfold/fanfold/sdk/api/v1"
	"github.com/fanfold/fanfold/sdk/api/v1/apiv1connect"
	"github.com/fanfold/fanfold/sdk/data"
)

// With --remote, the workers write the output to a bucket, so that it does not pass through this
// machine. The export is a job of its own. As a part of the map-reduce job, it would replace the
// output after Ctrl-C, and could not be left out for workers that cannot run it.

const (
	// maxExportWait is how long an export may lack a worker.
	maxExportWait = time.Minute
	// exportCheckInterval is how often the export is examined.
	exportCheckInterval = 2 * time.Second
	// ownSpeed is how many bytes a second this process is assumed to write: a gigabit.
	ownSpeed = 125e6
	// stopTimeout limits the wait for the attempts of an export that this process takes over. It exceeds
	// the default lease, after which the attempts of a lost worker count as stopped.
	stopTimeout = time.Minute
	// interruptTimeout limits the requests that clean up after Ctrl-C.
	interruptTimeout = 5 * time.Second
)

// layouts has the layout for each value of --compress.
var layouts = map[string]data.Layout{"": data.AsLines, "gzip": data.AsLines + ".gz", "zstd": data.AsLines + ".zst"}

func exportName(layout data.Layout) string { return workflowName + "." + string(layout) }

func newExport(queue string, layout data.Layout, copySlow bool) *sdk.Workflow[exportjob.Request, []data.File] {
	// An export runs none of the user's commands, so --attempts does not apply.
	retry := sdk.Retry(sdk.RetryPolicy{MaxAttempts: 3, First: time.Second, CrashLimit: 10})
	return exportjob.Workflow(exportName(layout), layout, copySlow, sdk.Queue(queue), retry)
}

// notExported is the reason why the workers have not written the output, if this process may write
// it instead.
type notExported string

func (e notExported) Error() string { return string(e) }

const errNoExporter = notExported("no connected worker can write it")

var errTakenOver = errors.New("a later export has taken over the destination")

// workersWrite reports whether the workers are asked to write the output.
func (c *Config) workersWrite() bool { return c.Remote && strings.Contains(c.Output, "://") }

// writeOutput writes the result to --output.
func (s *session) writeOutput(ctx context.Context, result table) error {
	err := s.exportOrWrite(ctx, result)
	if isEmptyRefused(err) {
		return fmt.Errorf("the result has no lines, and would replace those in %s: "+
			"check the input, or pass --allow-empty if that is intended", s.Output)
	}
	return err
}

func isEmptyRefused(err error) bool {
	return err != nil && strings.Contains(err.Error(), mapreduce.NoRows)
}

// write writes the result from this process.
func (s *session) write(ctx context.Context, result table) error {
	var opts []data.WriteOption
	if s.AllowEmpty {
		opts = append(opts, data.AllowEmpty())
	}
	_, err := result.Write(ctx, s.Output, layouts[s.Compress], opts...)
	return err
}

func (s *session) exportOrWrite(ctx context.Context, result table) error {
	if !strings.Contains(s.Output, "://") {
		return s.write(ctx, result)
	}
	destination, err := data.Open(s.Output)
	if err != nil {
		return err
	}
	earlier, err := listProbes(ctx, destination)
	if err != nil {
		return err
	}
	if s.workersWrite() {
		probe, err := s.export(ctx, destination, result, earlier)
		if probe != "" { // it stays until the end, because yieldToLater looks for it
			defer s.removeProbe(ctx, probe)
		}
		reason, ok := errors.AsType[notExported](err)
		if !ok || ctx.Err() != nil || isEmptyRefused(err) {
			return err
		}
		if err := s.yieldToLater(ctx, destination, probe, earlier); err != nil {
			return err
		}
		fmt.Fprintln(s.Err, "note: the output passes through this machine, because", output.OneLine(reason.Error()))
	}
	// Without its probe, an export job changes nothing. The job of a killed command may still be
	// queued, and would later replace this output with an older one.
	for _, probe := range earlier {
		if err := destination.Remove(ctx, probe); err != nil {
			return err
		}
	}
	return s.write(ctx, result)
}

// yieldToLater fails if another command has submitted an export since the earlier probes were listed.
// This process would delete the probe of that export, or replace its newer rows. A later
// export has a probe until it has finished, and deletes the given one, if any, at its turn.
func (s *session) yieldToLater(ctx context.Context, destination data.Store, own string, earlier []string) error {
	probes, err := listProbes(ctx, destination)
	if err != nil {
		return err
	}
	isLater := func(probe string) bool { return probe != own && !slices.Contains(earlier, probe) }
	isSuperseded := own != "" && !slices.Contains(probes, own)
	if isSuperseded || slices.ContainsFunc(probes, isLater) {
		return fmt.Errorf("%s: %w", s.Output, errTakenOver)
	}
	return nil
}

// maxProbes limits the probes that one run deletes. Each is that of a running or killed command.
const maxProbes = 1000

func listProbes(ctx context.Context, destination data.Store) (probes []string, _ error) {
	for entry, err := range destination.List(ctx, exportjob.ProbePrefix) {
		if err != nil || len(probes) == maxProbes {
			return probes, err
		}
		if exportjob.IsProbe(entry) {
			probes = append(probes, entry.Name)
		}
	}
	return probes, nil
}

// export has the workers write the output. When it returns, they have stopped.
// The caller must remove the probe, which is "" if there is none.
func (s *session) export(
	ctx context.Context, destination data.Store, result table, earlier []string,
) (probe string, _ error) {
	if s.lacksExporter(ctx) {
		return "", errNoExporter
	}
	id := sdk.NewJobID()
	s.checkpoint.Export = id
	if err := s.state.save(s.checkpoint); err != nil {
		return "", err
	}
	probe = exportjob.ProbeName(id)
	if err := upload(ctx, destination, probe, strings.NewReader("")); err != nil {
		return probe, err
	}
	request := exportjob.Request{
		Table: result.Stored, Folder: s.Output, Probe: probe, Earlier: earlier, AllowEmpty: s.AllowEmpty,
	}
	files, err := s.runExport(ctx, id, request, result.Counters.BytesWritten)
	switch {
	case err == nil:
		return probe, checkParts(ctx, destination, files)
	case strings.Contains(err.Error(), mapreduce.TakenOver): // writing from here would replace newer rows
		return probe, fmt.Errorf("%s: %w", s.Output, errTakenOver)
	}
	return probe, err
}

// runExport submits an export of the given size and waits for it. It stops the job before it returns.
func (s *session) runExport(
	ctx context.Context, id string, request exportjob.Request, size int64,
) (_ []data.File, err error) {
	defer func() {
		stopErr := s.stopExport(ctx, id)
		switch {
		case stopErr == nil, err == nil:
		case ctx.Err() != nil: // the caller reports only the interruption
			fmt.Fprintln(s.Err, "warning:", stopErr)
		default: // this process must not write beside an export that may still run
			err = stopErr
		}
	}()
	job, err := newExport(s.RemoteQueue, layouts[s.Compress], s.CopySlow).Submit(ctx, s.client, request, sdk.JobID(id))
	if err != nil {
		return nil, notExported("the export was not submitted: " + err.Error())
	}
	fmt.Fprintln(s.Err, "the workers write the output in job", id)
	return s.awaitExport(ctx, job, size)
}

// awaitExport returns the files of the export, unless it fails or stays blocked.
func (s *session) awaitExport(ctx context.Context, job *sdk.Job[[]data.File], size int64) ([]data.File, error) {
	awaiting, stop := context.WithCancelCause(ctx)
	defer stop(nil)
	go func() { stop(s.watchExport(awaiting, job.ID(), size)) }()
	go s.showWaits(awaiting, job.ID())
	// Await would warn of the failed attempts, which need no action if this process can write instead.
	var last *sdk.JobStatus
	for status, err := range s.client.Watch(awaiting, job.ID()) {
		if err != nil {
			return nil, cmp.Or(context.Cause(awaiting), err)
		}
		last = status
	}
	if sdk.StateOf(last) == sdk.Failure {
		return nil, notExported("the workers could not write it: " + last.GetError().GetMessage())
	}
	return job.Await(ctx)
}

// watchExport returns the reason once an export of the given size has been blocked for too long.
func (s *session) watchExport(ctx context.Context, id string, size int64) error {
	ticker := time.NewTicker(exportCheckInterval)
	defer ticker.Stop()
	var finished uint64
	var blocked time.Duration
	for {
		select {
		case <-ctx.Done():
			return context.Cause(ctx)
		case <-ticker.C:
		}
		s.state.touch()
		status, err := s.client.Status(ctx, id)
		if err != nil { // Watch reports an error that lasts
			continue
		}
		tasks := countTasks(status)
		if tasks.succeeded > finished {
			finished = tasks.succeeded
			blocked = 0
		}
		if tasks.started > 0 {
			continue
		}
		blocked += exportCheckInterval
		switch {
		case blocked < maxExportWait:
		case s.lacksExporter(ctx):
			return errNoExporter
		case tasks.postponed > 0: // it waits for another export, as this process would
		// A free slot is worth waiting for as long as this process would need for the whole output.
		case blocked.Seconds() >= float64(size)/ownSpeed:
			return notExported("no worker has a free slot")
		}
	}
}

// taskCounts adds up the tasks of a job's steps.
type taskCounts struct{ succeeded, started, postponed uint64 }

func countTasks(status *sdk.JobStatus) (n taskCounts) {
	for _, step := range status.GetSteps() {
		n.succeeded += step.GetSucceeded()
		n.started += step.GetStarted()
		n.postponed += step.GetRetrying()
	}
	return n
}

// lacksExporter reports whether it is known that no connected worker has the export's tasks.
func (s *session) lacksExporter(ctx context.Context) bool {
	request := &apiv1.ListWorkersRequest{Namespace: s.namespace(ctx)}
	answer, err := call(ctx, s.client, apiv1connect.FanfoldClient.ListWorkers, request)
	need := statusview.Need{Task: exportName(layouts[s.Compress]) + mapreduce.StageSuffix, Queue: s.RemoteQueue}
	return err == nil && need.Missing(answer.GetWorkers()) != ""
}

// namespace returns the client's namespace, or "" if the cluster does not answer.
func (s *session) namespace(ctx context.Context) string {
	known, _ := s.client.KnownJobs(ctx)
	return known.GetNamespace()
}

// checkParts verifies that this machine sees the files that the workers have written.
func checkParts(ctx context.Context, destination data.Store, files []data.File) error {
	sizes := map[string]int64{}
	for entry, err := range destination.List(ctx, "part-") {
		if err != nil {
			return err
		}
		sizes[entry.Name] = entry.Size
	}
	for _, f := range files {
		if size, found := sizes[path.Base(f.Path)]; !found || size != f.Size {
			return fmt.Errorf("the workers have written %s, but it is missing or changed: "+
				"check that nothing else writes there", f.Path)
		}
	}
	return nil
}

// forCleanup returns a context that ends interruptTimeout after ctx.
func forCleanup(ctx context.Context) (context.Context, context.CancelFunc) {
	cleaning, cancel := context.WithCancel(context.WithoutCancel(ctx))
	stop := context.AfterFunc(ctx, func() { time.AfterFunc(interruptTimeout, cancel) })
	return cleaning, func() {
		stop()
		cancel()
	}
}

// removeProbe removes the probe of an export job. If that fails, readers skip the file.
func (s *session) removeProbe(ctx context.Context, probe string) {
	cleaning, cancel := forCleanup(ctx)
	defer cancel()
	if destination, err := data.Open(s.Output); err == nil {
		_ = destination.Remove(cleaning, probe)
	}
}

// stopExport cancels an export job unless it has finished, and waits for its attempts. One that has
// begun to publish finishes first.
func (s *session) stopExport(ctx context.Context, id string) error {
	cleaning, cancel := forCleanup(ctx)
	defer cancel()
	status, err := s.client.Status(cleaning, id)
	state := sdk.StateOf(status)
	if err == nil && state != sdk.Success && state != sdk.Failure && state != sdk.Canceled {
		err = s.client.Cancel(cleaning, id, "`fanfold mapreduce` no longer waits for it")
	}
	if err != nil && !errors.Is(err, sdk.ErrConflict) && !errors.Is(err, sdk.ErrNotFound) {
		return fmt.Errorf("job %s may still write to %s: %w", id, s.Output, err)
	}
	if state != sdk.Success {
		s.awaitAttempts(ctx, id)
		exportjob.Discard(ctx, s.Output, id)
	}
	// The command reports the failure. Left in the dead-letter queue, it would call for a retry that
	// cannot succeed, after every run on workers that may not write there.
	if state == sdk.Failure {
		_ = s.client.Purge(ctx, id)
	}
	return nil
}

// awaitAttempts waits until the workers have stopped the attempts of a finished export. After Ctrl-C it
// has no limit, since a second one ends the process. Otherwise it gives up after stopTimeout: an attempt
// that is still running then is like that of a frozen worker.
func (s *session) awaitAttempts(ctx context.Context, id string) {
	isInterrupted := ctx.Err() != nil
	ctx, cancel := context.WithCancel(context.WithoutCancel(ctx))
	defer cancel()
	if isInterrupted {
		fmt.Fprintln(s.Err, "waiting for the workers to stop, or to finish publishing; press Ctrl-C again to exit now")
	} else {
		defer time.AfterFunc(stopTimeout, cancel).Stop()
	}
	request := &apiv1.KnownJobsRequest{Namespace: s.namespace(ctx), Ids: []string{id}, Step: "end"}
	for {
		known, err := call(ctx, s.client, apiv1connect.FanfoldClient.KnownJobs, request)
		if err != nil || len(known.GetJobs()) == 0 || !known.GetJobs()[0].GetStepActive() {
			return
		}
		time.Sleep(100 * time.Millisecond)
	}
}
