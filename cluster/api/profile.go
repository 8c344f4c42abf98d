package api

import (
	"bytes"
	"cmp"
	"fmt"
	"net/http"
	"runtime/pprof"
	"strconv"
	"time"
)

const (
	// maxProfileTime limits a CPU profile, which slows the node while it runs.
	maxProfileTime        = 60 * time.Second
	defaultProfileSeconds = "10"
)

// profiler answers GET /debug/pprof/{name} with a profile of this node, one request at a time. Like
// every path without a permit of its own, it is for administrators.
//
// It does not use net/http/pprof: importing that adds handlers to http.DefaultServeMux of every
// program that embeds a node, and its cmdline handler would reveal secrets given as flags.
type profiler struct{ busy chan struct{} }

func newProfiler() profiler { return profiler{busy: make(chan struct{}, 1)} }

func (p profiler) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	select {
	case p.busy <- struct{}{}:
		defer func() { <-p.busy }()
	default:
		http.Error(w, "another profile of this node is in progress: retry later", http.StatusTooManyRequests)
		return
	}
	var profile bytes.Buffer
	if status, err := writeProfile(&profile, r); err != nil {
		http.Error(w, err.Error(), status)
		return
	}
	w.Header().Set("Content-Type", "application/octet-stream")
	_, _ = (&patient{w, http.NewResponseController(w)}).Write(profile.Bytes())
}

// writeProfile returns the HTTP status for its error.
func writeProfile(w *bytes.Buffer, r *http.Request) (status int, err error) {
	switch name := r.PathValue("name"); name {
	case "heap", "allocs", "goroutine":
		debug, err := strconv.Atoi(cmp.Or(r.URL.Query().Get("debug"), "0"))
		if err != nil || debug < 0 || debug > 2 || r.URL.Query().Has("seconds") {
			return http.StatusBadRequest, fmt.Errorf("the %s profile takes only the parameter debug, from 0 to 2", name)
		}
		return http.StatusInternalServerError, pprof.Lookup(name).WriteTo(w, debug)
	case "profile":
		seconds, err := strconv.Atoi(cmp.Or(r.URL.Query().Get("seconds"), defaultProfileSeconds))
		if limit := int(maxProfileTime / time.Second); err != nil || seconds < 1 || seconds > limit {
			return http.StatusBadRequest, fmt.Errorf("seconds must be from 1 to %d", limit)
		}
		if err := pprof.StartCPUProfile(w); err != nil {
			return http.StatusTooManyRequests, err
		}
		defer pprof.StopCPUProfile()
		select {
		case <-time.After(time.Duration(seconds) * time.Second):
		case <-r.Context().Done():
		}
		return http.StatusServiceUnavailable, r.Context().Err()
	default:
		return http.StatusNotFound, fmt.Errorf("unknown profile %.64q: use profile (CPU), heap, allocs or goroutine", name)
	}
}
