package engine

import (
	"slices"
	"time"
)

// readingAge is the age at which a reading is ignored, so that an unresponsive member has no vote.
const readingAge = 10 * time.Second

// offsets returns how far each known clock is ahead of the wall time, in microseconds and in
// ascending order. The caller holds mu.
func (c *Clock) offsets() (ahead []int64, members int) {
	wall := c.now + c.ahead
	others, members := c.cfg.Others()
	ahead = append(make([]int64, 0, 8), c.cfg.Wall().UnixMicro()-wall)
	for _, r := range others {
		if age := c.mark - r.At; age <= readingAge {
			ahead = append(ahead, r.WallMS*1000+age.Microseconds()-wall)
		}
	}
	slices.Sort(ahead)
	return ahead, max(members+1, len(ahead))
}

// majorityOffset returns the largest offset from the wall time that the clocks of a majority all
// reach, or 0 if they do not agree on a direction. An unresponsive member counts as offset 0;
// otherwise one wrong clock could be the majority. The caller holds mu.
func (c *Clock) majorityOffset() int64 {
	all, members := c.offsets()
	for len(all) < members {
		all = append(all, 0)
	}
	slices.Sort(all)
	low, high := all[(len(all)-1)/2], all[len(all)/2]
	switch {
	case low > 0:
		return low
	case high < 0:
		return high
	}
	return 0
}

// downtime returns the median time since the last entry, ignoring clocks that put the entry in the
// future. Of two medians it takes the lower, because a late timer still fires and an early one
// cannot be undone. The caller holds mu.
func (c *Clock) downtime() int64 {
	all, _ := c.offsets()
	all = slices.DeleteFunc(all, func(ahead int64) bool { return ahead < 0 })
	if len(all) == 0 {
		return 0
	}
	return all[(len(all)-1)/2]
}
