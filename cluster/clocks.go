package cluster

import (
	"context"
	"log/slog"
	"sync"
	"time"

	"github.com/fanfold/fanfold/engine"
	"github.com/fanfold/fanfold/engine/boottime"
	apiv1 "github.com/fanfold/fanfold/sdk/api/v1"
)

const (
	// clockTolerance is how far a member's clock may be off before people are told.
	clockTolerance = time.Second
	// clockTrip is the longest round trip that still says what time it is elsewhere.
	clockTrip = 500 * time.Millisecond
)

// told is what another member said of the time.
type told struct {
	clock         engine.Reading // of its own wall clock; zero: it does not say, or the answer took too long
	nowMS, wallMS int64          // the cluster's times, as it knows them; 0: it knows none
	leads         bool
}

func toldBy(s *apiv1.ClusterStatusResponse, roundTrip time.Duration) (t told) {
	if s.GetNowMs() == 0 || roundTrip > clockTrip {
		return t
	}
	since := roundTrip.Milliseconds() / 2
	t.clock = engine.Reading{WallMS: s.GetNowMs() + since, At: boottime.Now()}
	if s.GetElapsedMs() != 0 {
		t.nowMS, t.wallMS = s.GetElapsedMs()+since, s.GetWallMs()+since
	}
	t.leads = s.GetLeaderId() == s.GetNodeId()
	return t
}

// hear takes what another member said.
func (n *Node) hear(one neighbour) {
	n.neighbours.put(one)
	if one.time.nowMS != 0 {
		n.clock.Hear(one.time.nowMS, one.time.wallMS, one.time.leads)
	}
}

// otherClocks are the readings of the other members' clocks. A program of before version 2 does not say its own, and has no say.
func (n *Node) otherClocks() (readings []engine.Reading, members int) {
	members = len(n.otherMembers())
	for _, one := range n.neighbours.all() {
		switch {
		case one.time.clock != engine.Reading{}:
			readings = append(readings, one.time.clock)
		case one.newest < 2:
			members--
		}
	}
	return readings, members
}

// learnTime asks the others what time it is, if this node does not know it: it has just started, and is to lead already.
func (n *Node) learnTime(ctx context.Context) {
	if _, _, known := n.clock.Times(); known {
		return
	}
	ctx, cancel := context.WithCancel(ctx)
	var asking sync.WaitGroup
	defer asking.Wait()
	defer cancel()
	for _, address := range n.otherMembers() {
		asking.Go(func() {
			if one, err := n.ask(ctx, address); err == nil {
				n.hear(one)
			}
		})
	}
	n.clock.Ready(ctx)
}

// now is the cluster's wall time, and this node's own as long as it does not know that.
func (n *Node) now() time.Time {
	if _, wallMS, known := n.clock.Times(); known {
		return time.UnixMilli(wallMS)
	}
	return n.cfg.Now()
}

// clocksAhead is by how much the members' clocks are ahead of the cluster's wall time, as far as this node knows.
func (n *Node) clocksAhead() map[string]time.Duration {
	_, wallMS, known := n.clock.Times()
	if !known {
		return nil
	}
	ahead := map[string]time.Duration{n.cfg.NodeID: time.Duration(n.cfg.Now().UnixMilli()-wallMS) * time.Millisecond}
	up := boottime.Now()
	for _, one := range n.neighbours.all() {
		if r := one.time.clock; r != (engine.Reading{}) {
			ahead[one.id] = time.Duration(r.WallMS-wallMS)*time.Millisecond + up - r.At
		}
	}
	return ahead
}

// wrongClocks are the members that people were told of.
type wrongClocks map[string]bool

// tell logs whose clock is off, and who is right again: each node its own, and the leader all.
func (w wrongClocks) tell(logger *slog.Logger, self string, leads bool, ahead map[string]time.Duration) {
	for id, by := range ahead {
		off := max(by, -by)
		switch {
		case id != self && !leads:
			delete(w, id)
		case off > clockTolerance && !w[id]:
			w[id] = true
			logger.Warn("node clock is skewed; cluster time follows the majority: synchronize it with NTP", "member", id, "ahead", by.Round(100*time.Millisecond))
		case off < clockTolerance/2 && w[id]:
			delete(w, id)
			logger.Info("node clock is in sync again", "member", id)
		}
	}
}
