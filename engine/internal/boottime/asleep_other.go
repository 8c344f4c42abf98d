//go:build !linux && !darwin

package boottime

import "time"

// asleep returns 0, because this system does not report its suspended time.
func asleep() time.Duration { return 0 }
