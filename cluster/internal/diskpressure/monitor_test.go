package diskpressure

import (
	"math"
	"testing"

	"github.com/hashicorp/raft"
)

// reports holds the fresh reports of the other members, by ID.
type reports map[string]Report

// reportingHost is a Host that knows only its peers' disks.
type reportingHost struct {
	Host
	said reports
}

func (h reportingHost) PeerDisk(id string) (Report, bool) {
	report, fresh := h.said[id]
	return report, fresh
}

func TestIntake_AVoterThatDoesNotAnswerIsNoneOfThoseWithRoom(t *testing.T) {
	servers := []raft.Server{{ID: "n1"}, {ID: "n2"}, {ID: "n3"}, {ID: "n4", Suffrage: raft.Nonvoter}}
	for _, c := range []struct {
		name    string
		self    bool
		said    reports
		refused bool
	}{
		{"nobody has answered yet", false, nil, false},
		{"one has room, one is silent", true, reports{"n2": {}, "n4": {}}, true},
		{"one is full, one is silent", false, reports{"n3": {Low: true}}, true},
		{"one is full", true, reports{"n2": {}, "n3": {}}, false},
		{"one without a vote is full", false, reports{"n2": {}, "n4": {Low: true}}, false},
	} {
		m := &Monitor{cfg: Config{NodeID: "n1"}, host: reportingHost{said: c.said}}
		if c.self {
			m.disk.Store(&Sample{Free: 99, Reserve: 100})
		}
		if r := m.intakeRefusal(servers); (r != nil) != c.refused {
			t.Errorf("%s: %v", c.name, r)
		}
	}
}

func TestIntake_TheLimitIsWhereAMajorityLosesItsRoom(t *testing.T) {
	servers := []raft.Server{{ID: "n1"}, {ID: "n2"}, {ID: "n3"}, {ID: "n4", Suffrage: raft.Nonvoter}}
	headroom := func(bytes uint64) *Sample { return &Sample{Free: 100 + bytes, Reserve: 100, Written: 1000} }
	for _, c := range []struct {
		name string
		said reports
		want uint64
	}{
		{"the middle of three", reports{"n2": {Sample: headroom(20)}, "n3": {Sample: headroom(60)}}, 1060},
		{"a voter is silent", reports{"n2": {Sample: headroom(20)}, "n4": {Sample: headroom(60)}}, 1020},
		{"older binaries", reports{"n2": {}, "n3": {}}, math.MaxUint64},
	} {
		m := &Monitor{cfg: Config{NodeID: "n1"}, host: reportingHost{said: c.said}}
		m.disk.Store(headroom(800))
		if got := m.intakeLimitOf(servers, intakeLevel, false).written; got != c.want {
			t.Errorf("%s: limit at %d, want %d", c.name, got, c.want)
		}
	}
}

func TestBallast_GrowsWithTheData(t *testing.T) {
	for _, c := range []struct {
		freeMiB, dataMiB uint64
		inMemory         bool
		wantMiB          uint64
	}{
		{freeMiB: 50_000, dataMiB: 0, inMemory: false, wantMiB: 4},
		{freeMiB: 50_000, dataMiB: 30, inMemory: false, wantMiB: 32},
		{freeMiB: 50_000, dataMiB: 9000, inMemory: false, wantMiB: 256},
		{freeMiB: 50_000, dataMiB: 9000, inMemory: true, wantMiB: 4},
		{freeMiB: 2000, dataMiB: 9000, inMemory: true, wantMiB: 256},
	} {
		disk := &Sample{Free: c.freeMiB << 20, Reserve: 1 << 30}
		if got := ballastSize(disk, c.dataMiB<<20, c.inMemory); got != c.wantMiB<<20 {
			t.Errorf("%+v: %d bytes", c, got)
		}
	}
}
