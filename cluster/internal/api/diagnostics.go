package api

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/http"
	"runtime/pprof"
	"strconv"
	"strings"
	"time"

	"connectrpc.com/connect"
	"connectrpc.com/grpchealth"
	"connectrpc.com/grpcreflect"

	"github.com/fanfold/fanfold/cluster/internal/reqlimit"
	"github.com/fanfold/fanfold/engine"
	"github.com/fanfold/fanfold/sdk/api/v1/apiv1connect"
)

// livez reports that the process responds. It never depends on a quorum: restarting a healthy node
// because its peers are down would make an outage longer.
func (s *server) livez(w http.ResponseWriter, _ *http.Request) {
	_, _ = fmt.Fprintf(w, "ok %s\n", s.cfg.Version)
}

// readyz reports whether calls to this node can succeed: it leads or knows the leader, and is
// healthy.
func (s *server) readyz(w http.ResponseWriter, _ *http.Request) {
	if why := s.unready(); why != "" {
		http.Error(w, why, http.StatusServiceUnavailable)
		return
	}
	_, _ = fmt.Fprintln(w, "ok")
}

func (s *server) unready() (why string) {
	eng, leading := s.host.Leading()
	if !leading {
		if _, known := s.host.LeaderAPI(); !known {
			return cmp.Or(s.host.Status().Blocked, "no leader known")
		}
	}
	if why := s.host.Unready(); why != "" {
		return why
	}
	// An unfinished upgrade is no reason of Host.Unready, which would also reject backups.
	if leading {
		if err := eng.CheckUpgraded(); err != nil {
			return s.classify(err).GetMessage()
		}
	} else if version := s.host.Machine().Version(); version < engine.MinVersion { // it may only be behind
		return fmt.Sprintf("this node is at cluster version %d, and needs version %d: see `fanfold cluster status`",
			version, engine.MinVersion)
	}
	return ""
}

// addGRPCServices adds the standard health and reflection services.
func (s *server) addGRPCServices(mux *http.ServeMux) {
	const maxBytes = 64 << 10
	limit := connect.WithHandlerOptions(connect.WithReadMaxBytes(maxBytes), reqlimit.Gzip(maxBytes))
	mux.Handle(grpchealth.NewHandler(readiness{s}, limit))
	reflector := grpcreflect.NewStaticReflector(apiv1connect.FanfoldName, grpchealth.HealthV1ServiceName)
	mux.Handle(grpcreflect.NewHandlerV1(reflector, limit))
	mux.Handle(grpcreflect.NewHandlerV1Alpha(reflector, limit))
}

func isHealthCheck(path string) bool {
	return strings.HasPrefix(path, "/"+grpchealth.HealthV1ServiceName+"/")
}

func isReflection(path string) bool { return strings.HasPrefix(path, "/grpc.reflection.") }

// readiness answers gRPC health checks as /readyz does.
type readiness struct{ s *server }

func (r readiness) Check(_ context.Context, q *grpchealth.CheckRequest) (*grpchealth.CheckResponse, error) {
	if q.Service != "" && q.Service != apiv1connect.FanfoldName {
		return nil, connect.NewError(connect.CodeNotFound, errors.New("unknown service"))
	}
	if r.s.unready() != "" {
		return &grpchealth.CheckResponse{Status: grpchealth.StatusNotServing}, nil
	}
	return &grpchealth.CheckResponse{Status: grpchealth.StatusServing}, nil
}

const (
	// maxProfileTime limits a CPU profile, which slows the node while it runs.
	maxProfileTime        = 60 * time.Second
	defaultProfileSeconds = "10"
)

// profiler answers GET /debug/pprof/{name} with a profile of this node, one request at a time. Like
// every path without a rule of its own, it is for administrators.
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
	_, _ = (&deadlineWriter{w, http.NewResponseController(w)}).Write(profile.Bytes())
}

// writeProfile writes the profile that r requests to w. status is the HTTP status to respond with
// if err is not nil.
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
