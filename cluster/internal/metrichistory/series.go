package metrichistory

import (
	"cmp"
	"slices"
	"time"

	"github.com/fanfold/fanfold/fsm"
)

// tier is a resolution at which every series is kept.
type tier struct {
	step   time.Duration
	points int64
}

var tiers = [...]tier{{fsm.SampleMS * time.Millisecond, 120}, {30 * time.Second, 120}, {15 * time.Minute, 96}, {6 * time.Hour, 120}}

func (t tier) slot(ms int64) int64 { return ms / t.step.Milliseconds() }

func (t tier) span() time.Duration { return t.step * time.Duration(t.points) }

// tierOf returns the index of the finest tier that covers a span, or of the longest.
func tierOf(span time.Duration) (i int) {
	for i < len(tiers)-1 && tiers[i].span() < span {
		i++
	}
	return i
}

// Point is one interval of a series.
type Point struct {
	Slot                       int64 // the interval's start, in steps since 1970
	Started, Succeeded, Failed uint64
	Repeated, Expired          uint64 // as in fsm.Sample
	Recovered, Stopped, RunMS  uint64 // likewise
	SucceededLifeMS            uint64 // likewise
	ActiveMS                   int64  // the part of the interval in which a sample had a success
	Backlog                    uint64 // the most waiting tasks seen
	WaitP50, WaitP99           uint32 // ms
	RunP50, RunP99             uint32
}

// Mark is an event to show on a chart.
type Mark struct {
	AtMS       int64
	Kind, Name string
}

// The kinds of marks.
const (
	Leader  = "LEADER"
	Version = "VERSION"
)

// maxMarks limits the marks of a series. The oldest go first.
const maxMarks = 100

// series is the history of a Key. Its fields are exported for the file.
type series struct {
	Tracks [len(tiers)]track
	Marks  []Mark // oldest first
	LastMS int64  // when something last happened
}

// track is a series at one resolution. Percentiles cannot be merged, so the newest interval keeps
// its histograms, and each tier is computed from the samples.
type track struct {
	Points    []Point // ascending; intervals in which nothing happened have none
	Slot      int64   // of the histograms
	Wait, Run fsm.Histogram
}

// point finds or inserts the point of a slot. It is valid until the next call.
func (t *track) point(slot int64) *Point {
	i, ok := slices.BinarySearchFunc(t.Points, slot, func(p Point, slot int64) int { return cmp.Compare(p.Slot, slot) })
	if !ok {
		t.Points = slices.Insert(t.Points, i, Point{Slot: slot})
	}
	return &t.Points[i]
}

// sum adds up the points of a track. Backlog and percentiles are the highest seen.
func (t *track) sum() (sum Point) {
	for _, p := range t.Points {
		sum.Started += p.Started
		sum.Succeeded += p.Succeeded
		sum.Failed += p.Failed
		sum.Stopped += p.Stopped
		sum.RunMS += p.RunMS
		sum.Backlog = max(sum.Backlog, p.Backlog)
		sum.WaitP50, sum.WaitP99 = max(sum.WaitP50, p.WaitP50), max(sum.WaitP99, p.WaitP99)
		sum.RunP50, sum.RunP99 = max(sum.RunP50, p.RunP50), max(sum.RunP99, p.RunP99)
	}
	return sum
}

func (s *series) add(sample *fsm.Sample) {
	s.LastMS = max(s.LastMS, sample.WallMS)
	firstSuccess := sample.Succeeded > 0 && s.Tracks[0].point(tiers[0].slot(sample.WallMS)).Succeeded == 0
	for i, tier := range tiers {
		t, slot := &s.Tracks[i], tier.slot(sample.WallMS)
		if slot != t.Slot {
			t.Slot, t.Wait, t.Run = slot, fsm.Histogram{}, fsm.Histogram{}
		}
		t.Wait.Merge(&sample.Wait)
		t.Run.Merge(&sample.Run)
		p := t.point(slot)
		p.Started += sample.Started
		p.Succeeded += sample.Succeeded
		p.Failed += sample.Failed
		p.Repeated += sample.Repeated
		p.Expired += sample.Expired
		p.Recovered += sample.Recovered
		p.Stopped += sample.Stopped
		p.RunMS += sample.RunMS
		p.SucceededLifeMS += sample.SucceededLifeMS
		if firstSuccess {
			p.ActiveMS += fsm.SampleMS
		}
		p.WaitP50, p.WaitP99 = uint32(t.Wait.Quantile(.5)), uint32(t.Wait.Quantile(.99))
		p.RunP50, p.RunP99 = uint32(t.Run.Quantile(.5)), uint32(t.Run.Quantile(.99))
	}
}

func (s *series) setBacklog(nowMS int64, tasks uint64) {
	s.LastMS = max(s.LastMS, nowMS)
	for i, tier := range tiers {
		p := s.Tracks[i].point(tier.slot(nowMS))
		p.Backlog = max(p.Backlog, tasks)
	}
}

// trim drops what has left its tier, or lies far ahead because the clock was set back. It reports
// whether anything is left.
func (s *series) trim(nowMS int64) bool {
	left := false
	for i, tier := range tiers {
		t, now := &s.Tracks[i], tier.slot(nowMS)
		t.Points = slices.DeleteFunc(t.Points, func(p Point) bool { return p.Slot <= now-tier.points || p.Slot > now+tier.points })
		left = left || len(t.Points) > 0
	}
	return left || nowMS-s.LastMS < tiers[len(tiers)-1].span().Milliseconds()
}

func (s *series) mark(m Mark) {
	s.LastMS = max(s.LastMS, m.AtMS)
	s.Marks = append(s.Marks, m)
	slices.SortStableFunc(s.Marks, func(a, b Mark) int { return cmp.Compare(a.AtMS, b.AtMS) })
	s.Marks = slices.Delete(s.Marks, 0, max(0, len(s.Marks)-maxMarks))
}

// latest returns the newest mark of a kind, or the zero Mark.
func (s *series) latest(kind string) Mark {
	for _, m := range slices.Backward(s.Marks) {
		if m.Kind == kind {
			return m
		}
	}
	return Mark{}
}

// markVersion marks a worker's arrival if its version is new or has come back. During a rolling
// deploy old and new workers both restart, which must not add a mark each time.
func (s *series) markVersion(name string, atMS int64) {
	last := s.latest(Version)
	recent := func(m Mark) bool {
		return m.Kind == Version && m.Name == name && atMS-m.AtMS < time.Hour.Milliseconds()
	}
	if last.Name != name && !slices.ContainsFunc(s.Marks, recent) {
		s.mark(Mark{atMS, Version, name})
	}
}
