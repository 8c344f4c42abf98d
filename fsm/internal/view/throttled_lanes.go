package view

import (
	"bytes"

	"github.com/fanfold/fanfold/fsm/internal/dispatch"
	"github.com/fanfold/fanfold/fsm/internal/nodestats"
	"github.com/fanfold/fanfold/fsm/internal/record"
)

// TaskLane names the tasks of a route that have one fairness key.
type TaskLane struct {
	nodestats.Route
	Partition string
}

// WholeRoute returns the lane that stands for all fairness keys of l's route.
func (l TaskLane) WholeRoute() TaskLane {
	return TaskLane{Route: l.Route, Partition: dispatch.AllPartitions}
}

// under returns all that a throttle of l holds back.
func (l TaskLane) under(t dispatch.Throttle) TaskLane {
	if t.Limit == nil || t.Limit.GetPerPartition() || t.Limit.GetPartition() != "" {
		return l
	}
	return l.WholeRoute()
}

// ThrottledLanes lists the lanes in which a limit or a pause holds tasks back, possibly more than
// once. It covers the queues with a latency target, as far as WaitingRoutes reads them.
func (v View) ThrottledLanes() (all []TaskLane, err error) {
	defer record.Catch(&err)
	for k, b := range v.Disk.ScanTag(record.TagQueue) {
		q := dispatch.DecodeQueue(record.BigEndian.Uint32(k[1:]), bytes.Clone(b))
		if q.Pending == 0 || v.queueJobs(q).LatencyTargetMS == 0 {
			continue
		}
		v.eachRoute(q, nil, func(r WaitingRoute, _ []*dispatch.Session, _ []byte) {
			all = append(all, r.throttled...)
		})
	}
	return all, nil
}
