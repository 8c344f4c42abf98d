package main

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/fanfold/fanfold/jepsen-lite/internal/wait"
)

// settleTime is how long the cluster may take after the load to finish and delete all jobs.
const settleTime = 3 * time.Minute

// run applies the load and the kills, and then checks the cluster at rest.
func run(ctx context.Context, c config) (err error) {
	if err := os.Mkdir(c.out, 0o755); err != nil {
		return err
	}
	out, err := os.Create(filepath.Join(c.out, samplesFile))
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, out.Close()) }()
	workerLog, err := os.Create(filepath.Join(c.out, "workers.log")) // mostly the mix's planned failures
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, workerLog.Close()) }()
	nodes, err := startCluster(c)
	defer func() { err = errors.Join(err, nodes.stop()) }()
	if err != nil {
		return err
	}
	l, err := newLoad(nodes.api)
	if err != nil {
		return err
	}
	defer l.close()
	if err := l.configure(ctx); err != nil {
		return err
	}

	background, endBackground := context.WithCancel(ctx)
	defer endBackground()
	all, ctx := errgroup.WithContext(background)
	for _, w := range l.workers(slog.New(slog.NewTextHandler(workerLog, nil))) {
		all.Go(func() error { return w.Run(ctx) })
	}
	all.Go(func() error { return record(ctx, out, nodes, l) })
	all.Go(func() error { return nodes.killLeaders(ctx, c.killEvery, c.duration) })
	all.Go(func() error {
		defer endBackground()
		if err := l.run(ctx, c.rate, c.duration); err != nil {
			return err
		}
		return errors.Join(awaitRest(ctx, nodes, l), l.checkCounts(), nodes.compareHashes(ctx))
	})
	return all.Wait()
}

// awaitRest waits until every counter of the cluster is back at zero.
func awaitRest(ctx context.Context, nodes *cluster, l *load) error {
	deadline := time.Now().Add(settleTime)
	for {
		counters, err := l.counters(ctx)
		for i := range nodes.api {
			m, scraped := nodes.scrape(ctx, i)
			err = errors.Join(err, scraped)
			counters[nodeID(i)+": kept bytes"] = uint64(m["fanfold_node_kept_bytes"])
			counters[nodeID(i)+": jobs not deleted"] = uint64(m["fanfold_jobs_submitted_total"] - m["fanfold_jobs_deleted_total"])
			counters[nodeID(i)+": internal errors"] = uint64(m["fanfold_internal_errors_total"])
			counters[nodeID(i)+": failed compensations"] = uint64(m["fanfold_jobs_not_undone"])
		}
		err = errors.Join(err, nonzero(counters))
		if err == nil {
			fmt.Printf("all %d counters are zero\n", len(counters))
			return nil
		}
		if time.Now().After(deadline) || !wait.Sleep(ctx, 2*time.Second) {
			return fmt.Errorf("the cluster did not come to rest within %v: %w", settleTime, err)
		}
	}
}
