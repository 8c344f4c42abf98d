package howto

import (
	"context"
	"time"

	"github.com/fanfold/fanfold/sdk"
)

// Request says who gets the daily report.
type Request struct{ To string }

// Daily reads the scheduled time of its run from the context.
var Daily = sdk.NewTask("reports.daily", func(ctx context.Context, r Request) (string, error) {
	return r.To + " " + sdk.Info(ctx).Tick.UTC().Format("2006-01-02 15:04"), nil
})

func everyMorning(ctx context.Context, client *sdk.Client) error {
	return Daily.Schedule(ctx, client, Request{To: "team"}, sdk.Schedule{
		Name: "report", Cron: "0 6 * * mon-fri", Zone: "Europe/Berlin", Overlap: sdk.OverlapQueueOne,
	})
}

// Reminded sends a mail, and sends it again three days later.
var Reminded = sdk.NewWorkflow("reminded", func(mail sdk.Ref[Mail]) sdk.Ref[string] {
	sent := sdk.Then(mail, Send)
	return sdk.Then(mail, Send, sdk.After(sent), sdk.Delay(72*time.Hour))
})

// Trip is a booking with the time at which to send a reminder.
type Trip struct {
	Mail   Mail      `json:"mail"`
	Remind time.Time `json:"remind"`
}

// Booked sends the reminder at the time given in its input.
var Booked = sdk.NewWorkflow("booked", func(trip sdk.Ref[Trip]) sdk.Ref[string] {
	day := sdk.Pick(trip, func(t *Trip) *time.Time { return &t.Remind })
	return sdk.Then(sdk.Pick(trip, func(t *Trip) *Mail { return &t.Mail }), Send, sdk.DelayUntil(day))
})
