package bench

import (
	"cmp"
	"fmt"
	"os"
	"runtime"
	"runtime/debug"
	"strconv"
	"strings"
	"time"
)

// Conditions describes the build, hardware and settings with which a curve was measured.
type Conditions struct {
	Version  string  `json:"version"`
	Commit   string  `json:"commit"` // ends in "+" if the work tree was modified
	System   string  `json:"system"`
	CPU      string  `json:"cpu"`
	CPUs     int     `json:"cpus"`
	Memory   float64 `json:"memory_gib"`
	Nodes    int     `json:"nodes"`
	LogStore string  `json:"log_store"`
	Payload  int     `json:"payload_bytes"`
	Clients  int     `json:"clients"`
	For      float64 `json:"point_seconds"`
	Fsync    float64 `json:"fsync_ms"` // median of 50 appends of 4 KiB, before the curve
	Load     float64 `json:"load_before"`
	LoadEnd  float64 `json:"load_after"` // includes the benchmark's own load
	Started  string  `json:"started"`
	Ended    string  `json:"ended"`
}

func conditions(config CurvesConfig, version string) (Conditions, error) {
	c := Conditions{
		Version: version, Commit: commit(), System: runtime.GOOS + "/" + runtime.GOARCH + " " + runtime.Version(),
		CPU: procField("/proc/cpuinfo", "model name"), CPUs: runtime.NumCPU(),
		Nodes: config.Nodes, LogStore: config.LogStore, Payload: config.Payload, Clients: config.Clients, For: config.For.Seconds(),
		Load: loadAverage(), Started: time.Now().UTC().Format(time.RFC3339),
	}
	if config.Commit != "" {
		c.Commit = config.Commit
	}
	c.LogStore = cmp.Or(c.LogStore, "default")
	kilobytes, _ := strconv.ParseFloat(strings.TrimSuffix(procField("/proc/meminfo", "MemTotal"), " kB"), 64)
	c.Memory = kilobytes / (1 << 20)
	var err error
	c.Fsync, err = fsyncTime(config.Dir)
	return c, err
}

func (c *Conditions) end() {
	c.LoadEnd, c.Ended = loadAverage(), time.Now().UTC().Format(time.RFC3339)
}

// lines formats the conditions as footnotes for a plot.
func (c *Conditions) lines() []string {
	return []string{
		fmt.Sprintf("%d node(s), %d CPUs for nodes, workers and clients (%s, %.0f GiB), %s; fsync %.2f ms; log store: %s",
			c.Nodes, c.CPUs, c.CPU, c.Memory, c.System, c.Fsync, c.LogStore),
		fmt.Sprintf("payload %d B and %d clients unless the axis says otherwise; %s to %s; load %.1f before, %.1f after; commit %s",
			c.Payload, c.Clients, c.Started, c.Ended, c.Load, c.LoadEnd, c.Commit),
	}
}

// commit returns the VCS revision from the build information, or "unknown".
func commit() string {
	info, ok := debug.ReadBuildInfo()
	if !ok {
		return "unknown"
	}
	revision, changed := "unknown", ""
	for _, s := range info.Settings {
		switch {
		case s.Key == "vcs.revision":
			revision = s.Value[:min(12, len(s.Value))]
		case s.Key == "vcs.modified" && s.Value == "true":
			changed = "+"
		}
	}
	return revision + changed
}

// procField returns the value of the first "name: value" line in a file, or "" if there is none.
func procField(path, name string) string {
	data, err := os.ReadFile(path)
	if err != nil {
		return ""
	}
	for line := range strings.Lines(string(data)) {
		if key, value, ok := strings.Cut(line, ":"); ok && strings.TrimSpace(key) == name {
			return strings.TrimSpace(value)
		}
	}
	return ""
}

// loadAverage returns the one-minute load average, or -1 if it is unknown.
func loadAverage() float64 {
	data, err := os.ReadFile("/proc/loadavg")
	if err != nil {
		return -1
	}
	first, _, _ := strings.Cut(string(data), " ")
	v, err := strconv.ParseFloat(first, 64)
	if err != nil {
		return -1
	}
	return v
}
