//go:build !unix

package simulation

import "time"

// cpuTime returns the wall time since the process started, because CPU time is not available here.
func cpuTime() time.Duration { return time.Since(began) }

var began = time.Now()
