package metrics

import (
	"fmt"
	"strconv"
	"strings"

	"github.com/prometheus/client_golang/prometheus"
)

var (
	heldJobs = describe("function_held_jobs", "Jobs that wait for code that fits their journal.", "namespace", "task")
	heldInfo = describe("function_held_info", "Always 1. Describes the oldest held job of a function.", "namespace", "task", "entry", "reason")
)

// heldFunctions collects the held jobs of durable functions.
type heldFunctions struct{ *catchUp }

func (heldFunctions) Describe(to chan<- *prometheus.Desc) {
	to <- heldJobs
	to <- heldInfo
}

func (n heldFunctions) Collect(to chan<- prometheus.Metric) {
	if !n.caughtUp() {
		return
	}
	v := n.Machine().View()
	defer v.Close()
	all, _ := v.HeldFunctions() // a store that cannot be read stops the node
	for _, f := range all {
		// What follows a colon may quote the application's data, such as the value of a panic.
		reason, _, _ := strings.Cut(f.Reason, ": ")
		gauge(to, heldJobs, float64(f.Jobs), f.Namespace, f.Task)
		gauge(to, heldInfo, 1, f.Namespace, f.Task, strconv.FormatUint(f.Entry, 10), strings.ToValidUTF8(fmt.Sprintf("%.200s", reason), "?"))
	}
}
