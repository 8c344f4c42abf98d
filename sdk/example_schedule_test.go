package sdk_test

import (
	"context"
	"fmt"
	"time"

	"github.com/fanfold/fanfold/sdk"
	"github.com/fanfold/fanfold/sdk/sdktest"
)

// A schedule creates a job for each scheduled run (tick). Schedule is idempotent, so an application
// can call it at every startup.
func ExampleTask_Schedule() {
	ctx := context.Background()
	cluster, err := sdktest.Start()
	if err != nil {
		panic(err)
	}
	defer cluster.Close()
	client := cluster.Client()

	report := sdk.NewTask("reports.daily", func(ctx context.Context, to string) (string, error) {
		return "sent the report for " + sdk.Info(ctx).Tick.UTC().Format(time.DateOnly) + " to " + to, nil
	})
	cluster.StartWorker(sdk.WorkerConfig{}, report)
	err = report.Schedule(ctx, client, "team", sdk.Schedule{Name: "report", Cron: "0 6 * * mon-fri", Zone: "Europe/Berlin"})
	if err != nil {
		panic(err)
	}

	// Preview the next runs. Daylight saving time ends on October 27, so 06:00 is 05:00 UTC.
	ticks, err := client.PreviewSchedule(ctx, sdk.Schedule{Name: "report"}, time.Date(2030, 10, 25, 12, 0, 0, 0, time.UTC), 2)
	if err != nil {
		panic(err)
	}
	for _, t := range ticks {
		fmt.Println(t.Tick.UTC().Format(time.DateTime))
	}

	// Trigger a run now, and pass it another scheduled time.
	id, err := client.TriggerSchedule(ctx, "report", time.Date(2030, 1, 2, 6, 0, 0, 0, time.UTC))
	if err != nil {
		panic(err)
	}
	text, err := report.Attach(client, id).Await(ctx)
	fmt.Println(text, err)
	// Output:
	// 2030-10-28 05:00:00
	// 2030-10-29 05:00:00
	// sent the report for 2030-01-02 to team <nil>
}
