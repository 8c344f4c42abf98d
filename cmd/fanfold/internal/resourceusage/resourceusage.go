// Package resourceusage measures the CPU time and memory of processes, and the size of directories,
// for the benchmarks. Process measurements come from /proc, so they are only available on Linux.
package resourceusage

import (
	"bytes"
	"fmt"
	"os"
	"strconv"
	"strings"
)

// Available reports whether this system has /proc.
func Available() bool {
	_, err := os.Stat("/proc/self/stat")
	return err == nil
}

// CPU returns the user and system time of a process in seconds, or 0 if it cannot be read.
func CPU(pid int) float64 {
	own, _ := cpuTimes(pid)
	return own
}

// CPUWithChildren returns the total CPU time of the processes in seconds, including that of the
// children that they have waited for. A process that cannot be read counts as 0.
func CPUWithChildren(pids ...int) (seconds float64) {
	for _, pid := range pids {
		own, children := cpuTimes(pid)
		seconds += own + children
	}
	return seconds
}

// ticksPerSecond is the time unit of /proc/PID/stat. It is 100 on every Linux that Go supports.
const ticksPerSecond = 100

func cpuTimes(pid int) (own, children float64) {
	stat, err := os.ReadFile(fmt.Sprintf("/proc/%d/stat", pid))
	if err != nil {
		return 0, 0
	}
	// The process name may contain spaces and parentheses, so count the fields that follow it.
	const utime, stime, cutime, cstime = 11, 12, 13, 14
	fields := bytes.Fields(stat[bytes.LastIndexByte(stat, ')')+1:])
	if len(fields) <= cstime {
		return 0, 0
	}
	ticks := func(i int) float64 {
		n, _ := strconv.ParseFloat(string(fields[i]), 64)
		return n
	}
	return (ticks(utime) + ticks(stime)) / ticksPerSecond, (ticks(cutime) + ticks(cstime)) / ticksPerSecond
}

// MemoryField is the name of a size in /proc/PID/status.
type MemoryField string

const (
	RSS     MemoryField = "VmRSS"   // current resident size
	AnonRSS MemoryField = "RssAnon" // current resident size, excluding mapped files
	PeakRSS MemoryField = "VmHWM"   // highest resident size so far
)

// Memory returns one of the memory sizes of a process in bytes, or -1 if it cannot be read.
func Memory(pid int, field MemoryField) int64 {
	status, err := os.ReadFile(fmt.Sprintf("/proc/%d/status", pid))
	if err != nil {
		return -1
	}
	for line := range strings.Lines(string(status)) {
		if value, ok := strings.CutPrefix(line, string(field)+":"); ok {
			kilobytes, err := strconv.ParseInt(strings.TrimSuffix(strings.TrimSpace(value), " kB"), 10, 64)
			if err != nil {
				return -1
			}
			return kilobytes << 10
		}
	}
	return -1
}
