package main

import (
	"context"
	"log/slog"
	"os"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgxpool"
	"github.com/riverqueue/river"
	"github.com/riverqueue/river/riverdriver/riverpgxv5"
	b "peers/benchlib"
)

// pollOnly turns off notifications, each of which would make all 125 workers fetch at once.
var pollOnly = os.Getenv("RIVER_POLL_ONLY") != ""

// w9 is the fleet. Its jobs store no result.
func w9() b.M {
	analyze := func() { // or PostgreSQL would keep its plans for an empty table
		_, err := pool.Exec(ctx, "analyze river_job")
		b.Must(err)
	}
	return b.Fleet{Client: fleetClient, Worker: fleetWorker, Warm: analyze}.Run()
}

// separateClient returns a client with a pool of its own.
func separateClient(connections int32, config *river.Config) *river.Client[pgx.Tx] {
	poolConfig := pool.Config()
	poolConfig.MaxConns = connections
	own, err := pgxpool.NewWithConfig(ctx, poolConfig)
	b.Must(err)
	b.Must(own.Ping(ctx))
	config.Logger = slog.New(slog.NewTextHandler(os.Stderr, &slog.HandlerOptions{Level: slog.LevelError}))
	client, err := river.NewClient(riverpgxv5.New(own), config)
	b.Must(err)
	return client
}

func fleetClient() func(b.Task) error {
	config := new(river.Config)
	if pollOnly { // a client notifies at most once in its cooldown
		config.FetchCooldown, config.FetchPollInterval = time.Hour, time.Hour
	}
	client := separateClient(1, config)
	return func(t b.Task) error {
		_, err := client.Insert(ctx, Args{t}, nil)
		return err
	}
}

func fleetWorker(handle func()) {
	workers := river.NewWorkers()
	river.AddWorker(workers, river.WorkFunc(func(context.Context, *river.Job[Args]) error {
		handle()
		return nil
	}))
	b.Must(separateClient(2, &river.Config{
		Workers: workers, Queues: map[string]river.QueueConfig{river.QueueDefault: {MaxWorkers: b.FleetSlots}},
		FetchCooldown: ms("RIVER_COOLDOWN_MS", "100"), FetchPollInterval: ms("RIVER_POLL_MS", "1000"),
		PollOnly: pollOnly, CompletedJobRetentionPeriod: b.FleetRetention,
	}).Start(ctx))
}
