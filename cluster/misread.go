package cluster

import "context"

// scheduleWarningPage is how many schedules are read at a time.
const scheduleWarningPage = 1000

// warnOfSchedules logs, once per process, the stored schedules that do not run as their authors
// intended. It reads a page at a time in the background, because there may be a million. It stops
// early if the state is replaced or closed.
func (n *Node) warnOfSchedules(ctx context.Context) error {
	var at []byte
	for {
		next, err := n.replica.Machine().WarnOfSchedules(at, scheduleWarningPage)
		if err != nil || next == nil || ctx.Err() != nil {
			return nil
		}
		at = next
	}
}
