package schedules

import (
	"testing"

	"github.com/fanfold/fanfold/fsm/fsmpb"
	"github.com/fanfold/fanfold/fsm/internal/golden"
	"github.com/fanfold/fanfold/fsm/internal/record"
)

func TestGolden_Records(t *testing.T) {
	id := record.JobID(golden.ID)

	sch, ag := goldenSchedule()
	every, back := *sch, *ag // variants with the fields for a changed wall clock
	every.aheadMS = 400
	back.since, back.passes = 7, []pass{{1, 2}, {3, 300}}
	record.Must(every.derive())
	golden.Test(t, []golden.Record{
		{Name: "schedule", Encode: sch.encode, Decode: func(b []byte) any { return decodeSchedule("ns", "n", b) }, Want: sch},
		{Name: "zone", Encode: (&zoneRules{"2026f", []byte("d")}).encode, Decode: func(b []byte) any { return decodeZone(b) },
			Want: &zoneRules{"2026f", []byte("d")}},
		{Name: "agenda", Encode: ag.encode, Decode: func(b []byte) any { return decodeProgress(ScheduleID(id), b) }, Want: ag},
		{Name: "schedule (wall clock)", Encode: every.encode, Decode: func(b []byte) any { return decodeSchedule("ns", "n", b) }, Want: &every},
		{Name: "agenda (wall clock)", Encode: back.encode, Decode: func(b []byte) any { return decodeProgress(ScheduleID(id), b) }, Want: &back},
	})
}

// goldenSchedule returns a sample of each record.
func goldenSchedule() (*schedule, *progress) {
	id := record.JobID(golden.ID)
	sch := &schedule{
		id: ScheduleID(id), namespace: "ns", name: "n", createdMS: 1, updatedMS: 2, everyMS: 3000, zone: "",
		zoneData: []byte{}, graph: []byte("{}"), workflow: "w",
		input: []byte("1"), retainMS: 4, options: []byte("o"), missed: fsmpb.Missed_MISSED_SKIP, missedMax: 5, overlap: fsmpb.Overlap_OVERLAP_CANCEL_OLD,
		startMS: 6, endMS: 7, jitterMS: 8, lateMS: 9,
	}
	record.Must(sch.derive())
	ag := &progress{
		id: ScheduleID(id), namespace: "ns", name: "n", paused: true, note: "x", lastHandled: 1, last: 2, next: 3, due: 4,
		catchUpUntil: 5, waiting: 6, release: 7,
		running: 8, fired: 9, skipped: 10, missed: 11, refused: 12, recent: []tick{{tick: 1, at: 2, outcome: TickRefused, job: id, reason: "r"}},
	}
	return sch, ag
}
