//go:build !linux

package netem

import "time"

func sleepBriefly(d time.Duration) { time.Sleep(d) }
