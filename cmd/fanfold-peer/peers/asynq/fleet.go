package main

import (
	"context"
	"encoding/json"

	"github.com/hibiken/asynq"
	b "peers/benchlib"
)

// w9 is the fleet. Its tasks store no result, which would cost Asynq another request.
func w9() b.M { return b.Fleet{Client: fleetClient, Worker: fleetWorker}.Run() }

func fleetClient() func(b.Task) error {
	client := asynq.NewClient(asynq.RedisClientOpt{Addr: addr, PoolSize: 1})
	b.Must(client.Ping())
	return func(t b.Task) error {
		payload, err := json.Marshal(t)
		if err == nil {
			_, err = client.Enqueue(asynq.NewTask("t", payload), asynq.Retention(b.FleetRetention))
		}
		return err
	}
}

func fleetWorker(handle func()) {
	server := asynq.NewServer(asynq.RedisClientOpt{Addr: addr, PoolSize: b.FleetSlots + 2}, asynq.Config{
		Concurrency: b.FleetSlots, TaskCheckInterval: check, LogLevel: asynq.ErrorLevel,
		JanitorBatchSize: 1000, // with the default, tasks would expire more slowly than they arrive
	})
	b.Must(server.Start(asynq.HandlerFunc(func(_ context.Context, task *asynq.Task) error {
		if err := json.Unmarshal(task.Payload(), new(b.Task)); err != nil {
			return err
		}
		handle()
		return nil
	})))
}
