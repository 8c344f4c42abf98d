//go:build chaos

package inject

import (
	"time"

	"github.com/fanfold/fanfold/jepsen-lite/internal/faultclient"
)

// Clock wraps a wall clock with the clock faults. If under is nil, it wraps time.Now.
func (f *Faults) Clock(under func() time.Time) func() time.Time {
	if under == nil {
		under = time.Now
	}
	return func() time.Time {
		o, since, _ := f.current()
		if o.Clock == (faultclient.Clock{}) {
			return under()
		}
		f.misread.Add(1)
		if o.Clock.Frozen {
			return since.Add(o.Clock.Offset)
		}
		now := under()
		return now.Add(o.Clock.Offset + time.Duration(o.Clock.Drift*float64(now.Sub(since))))
	}
}
