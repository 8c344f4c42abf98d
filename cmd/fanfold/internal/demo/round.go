package demo

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/fanfold/fanfold/cmd/fanfold/internal/apiclient"
	"github.com/fanfold/fanfold/cmd/fanfold/internal/output"
	"github.com/fanfold/fanfold/cmd/fanfold/internal/progress"
	"github.com/fanfold/fanfold/sdk/api/v1"
	"github.com/fanfold/fanfold/sdk/api/v1/apiv1connect"
	"github.com/fanfold/fanfold/sdk/data"
)

const (
	// pollEvery is how often the jobs' status is polled. It determines how precisely a kill is
	// timed.
	pollEvery = 20 * time.Millisecond
	// drawEvery is how often the bars are drawn.
	drawEvery = 250 * time.Millisecond
	// stuckAfter is how long the demo may make no progress before it fails.
	stuckAfter = 90 * time.Second
)

// round runs both jobs once, injects one fault while they run, and checks their results.
func (r *run) round(ctx context.Context, n int) error {
	if r.Rounds > 1 {
		r.note("")
		r.note("Round %d of %d", n+1, r.Rounds)
	}
	before, err := r.counters(ctx)
	if err != nil {
		return err
	}
	started := time.Now()
	programs, splits := NewPrograms(0), data.List(r.corpus.Cut(0)...)
	counting, err := programs.Count.Submit(ctx, r.client, splits)
	if err != nil {
		return fmt.Errorf("submit the word count: %w", err)
	}
	indexing, err := programs.Index.Submit(ctx, r.client, splits)
	if err != nil {
		return fmt.Errorf("submit the inverted index: %w", err)
	}
	f := r.planFault(n)
	if err := r.follow(ctx, f, counting.ID(), indexing.ID()); err != nil {
		return err
	}
	took := time.Since(started)
	if f.victim == Freeze {
		if err := r.awaitRejection(ctx, before); err != nil {
			return err
		}
	}
	countTable, err := counting.Await(ctx)
	if err != nil {
		return fmt.Errorf("result of the word count: %w", err)
	}
	indexTable, err := indexing.Await(ctx)
	if err != nil {
		return fmt.Errorf("result of the inverted index: %w", err)
	}
	counts, err := readTable(ctx, countTable)
	if err != nil {
		return fmt.Errorf("result of the word count: %w", err)
	}
	index, err := readTable(ctx, indexTable)
	if err != nil {
		return fmt.Errorf("result of the inverted index: %w", err)
	}
	r.display.Finish()
	r.note("Both jobs finished in %s: %d distinct words, %d files indexed", output.Duration(took), len(counts), len(r.corpus.Files))
	r.reportOutage()
	if err := r.reportCounters(ctx, before); err != nil {
		return err
	}
	if n == 0 {
		r.reportWords(counts, index)
	}
	if err := r.check(ctx, counts, index); err != nil {
		return err
	}
	if err := r.compareNodes(ctx); err != nil {
		return err
	}
	if r.Rounds > 1 {
		return r.purge(ctx, counting.ID(), indexing.ID())
	}
	return nil
}

// follow shows the jobs' progress until both have finished. It injects the fault when that is due,
// and later repairs it.
func (r *run) follow(ctx context.Context, f *fault, ids ...string) error {
	ticker := time.NewTicker(pollEvery)
	defer ticker.Stop()
	var drawn time.Time
	var last uint64
	moved, injected := time.Now(), false
	for {
		jobs, err := r.jobStatuses(ctx, ids)
		if err != nil {
			return err
		}
		now := time.Now()
		done, total := countTasks(jobs, f.inMap)
		if all, _ := countTasks(jobs, false); all != last {
			last, moved = all, now
		}
		over := len(jobs) == len(ids) && ended(jobs)
		if over || now.Sub(drawn) >= drawEvery {
			r.draw(jobs)
			drawn = now
		}
		if !injected && (over || (total > 0 && float64(done) >= f.at*float64(total))) {
			if injected, err = r.inject(ctx, f, f.moment(done, total)); err != nil {
				return err
			}
		}
		if injected && !f.repaired && ((over && f.victim != Freeze) || now.Sub(f.injectedAt) >= f.downFor) {
			if err := r.repair(f); err != nil {
				return err
			}
		}
		if over && injected && f.repaired {
			return nil
		}
		if err := r.crashed(); err != nil {
			return err
		}
		if now.Sub(moved) > stuckAfter {
			return fmt.Errorf("no progress for %s: %d of %d tasks are done; see the logs in %s", stuckAfter, done, total, r.Dir)
		}
		select {
		case <-ctx.Done():
			return context.Cause(ctx)
		case <-ticker.C:
		}
	}
}

// jobStatuses returns the status of the jobs, or an empty list while the cluster has no leader.
func (r *run) jobStatuses(ctx context.Context, ids []string) ([]*apiv1.JobStatus, error) {
	asked, cancel := context.WithTimeout(ctx, time.Second)
	defer cancel()
	var jobs []*apiv1.JobStatus
	for _, id := range ids {
		answer, err := apiclient.Call(asked, r.cluster.Remote(), apiv1connect.FanfoldClient.GetJob, &apiv1.GetJobRequest{Id: id})
		if err != nil {
			if apiclient.Passing(err) || asked.Err() != nil {
				return nil, ctx.Err() // probably an election; the caller polls again
			}
			return nil, err
		}
		jobs = append(jobs, answer.GetJob())
	}
	return jobs, nil
}

// countTasks returns the number of succeeded and known tasks in all steps of all jobs or, with
// mapOnly, in the word count's map step. The total is 0 until the map steps have been planned.
func countTasks(jobs []*apiv1.JobStatus, mapOnly bool) (done, total uint64) {
	if mapOnly {
		jobs = jobs[:min(1, len(jobs))]
	}
	for _, job := range jobs {
		for _, step := range job.GetSteps() {
			isMap := step.GetName() == "map"
			if isMap && step.GetTotal() == 0 {
				return done, 0
			}
			if isMap || !mapOnly {
				done += step.GetSucceeded()
				total += step.GetTotal()
			}
		}
	}
	return done, total
}

func ended(jobs []*apiv1.JobStatus) bool {
	for _, job := range jobs {
		if job.GetState() == "RUNNING" || job.GetState() == "PAUSED" {
			return false
		}
	}
	return true
}

func (r *run) draw(jobs []*apiv1.JobStatus) {
	var bars []progress.Bar
	for _, job := range jobs {
		bars = append(bars, progress.OfJob(job.GetWorkflow()+" ", job)...)
	}
	if len(bars) > 0 {
		r.display.Show(bars...)
	}
}

// purge deletes a round's jobs, so that their data does not accumulate over many rounds.
func (r *run) purge(ctx context.Context, ids ...string) error {
	var all []error
	for _, id := range ids {
		_, err := apiclient.Call(ctx, r.cluster.Remote(), apiv1connect.FanfoldClient.PurgeJob, &apiv1.PurgeJobRequest{Id: id})
		all = append(all, err)
	}
	return errors.Join(all...)
}
