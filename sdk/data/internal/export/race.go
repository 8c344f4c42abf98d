package export

import (
	"context"

	"github.com/fanfold/fanfold/sdk"
)

// Race keeps the two attempts of a task with sdk.CopySlow from both changing the destination.
//
// The turn cannot do that, because it belongs to the job. The slower attempt could commit its part
// after the job has ended. It would then overwrite a later export, or find the turn gone and mark
// the job's complete output as damaged.
//
// So both attempts may read and upload, but only the first that saves a checkpoint goes on: the
// cluster revokes the other. From then on nothing can overtake the winner, so it saves as late as
// it can.
type Race struct {
	won bool
	// unmarked has the files for which Mark was called before the race was won.
	unmarked []string
}

// isRacing reports whether another attempt of the task may still be the one to make changes.
func (d Destination) isRacing() bool { return d.Race != nil && !d.Race.won }

// WinRace makes this attempt the task's only one, or fails. Change calls it, so only other writes
// to the destination have to.
func (d Destination) WinRace(ctx context.Context) error {
	if !d.isRacing() {
		return nil
	}
	if err := sdk.Save(ctx, true); err != nil {
		return err
	}
	d.Race.won = true
	return d.Mark(ctx, d.Race.unmarked...)
}
