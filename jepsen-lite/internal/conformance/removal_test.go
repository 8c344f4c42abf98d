//go:build full && unix

package conformance

import (
	"context"
	"errors"
	"io"
	"net/http"
	"strings"
	"sync/atomic"

	"connectrpc.com/connect"

	apiv1 "github.com/fanfold/fanfold/sdk/api/v1"
	"github.com/fanfold/fanfold/sdk/api/v1/apiv1connect"
)

// A worker outlasts the removal of its node, and neither fails nor repeats a task.
func removedNodeWorker(w *world) {
	w.use(newNodes(w.T, 1, "--proxy-grace", "50s").start()) // a busy machine takes long to reconnect
	r := w.useRemoval()
	w.startWorker()
	spanning := w.started("hold")
	r.begin()
	spanning.finish()
	spanning.wantOneRun()
	w.wantResult(w.submit("echo", chunkedText), chunkedText)
	r.wantNoticed()
}

// A client's wait and its later calls continue at another node.
func removedNodeClient(w *world, op string) {
	r := w.useRemoval()
	job := w.submit("verbatim", chunkedText)
	c := w.startWaiting(op, job)
	r.begin()
	w.startReferenceWorker()
	c.receiveResult(chunkedText)
	c.wantResult(c.submit("verbatim", "2"), "2")
	r.wantNoticed()
}

// removal plays a node that was removed, but still forwards calls to the leader. The leader
// answers those calls with NO_LEADER, and the node names no other to try.
type removal struct {
	w       *world
	fronts  [2]*front
	begun   atomic.Bool
	removed atomic.Pointer[front] // the first that is called, because SDKs start at any address
	others  pathCounter
}

// useRemoval gives the drivers that start next two addresses.
func (w *world) useRemoval() *removal {
	r := &removal{w: w}
	var addresses []string
	for i := range r.fronts {
		r.fronts[i] = w.startFront(frontFaults{intercept: func(out http.ResponseWriter, q *http.Request) bool {
			if waitsForTasks(q) { // the leader must not take the end of a relayed connection for a crash
				q.Header.Set("Via", "1.1 n2")
			}
			return r.begun.Load() && r.intercept(r.fronts[i], out, q)
		}})
		addresses = append(addresses, r.fronts[i].Addr().String())
	}
	w.env["FANFOLD_ADDR"] = strings.Join(addresses, ",")
	return r
}

func (r *removal) begin() {
	r.begun.Store(true)
	for _, f := range r.fronts {
		f.disconnect()
	}
}

// intercept rejects every call at one address. The other is like a load balancer that still uses the
// node now and then, so that each kind of call meets the rejection.
func (r *removal) intercept(at *front, out http.ResponseWriter, q *http.Request) bool {
	path := q.URL.Path
	if path == apiv1connect.FanfoldClusterStatusProcedure && r.removed.Load() == at {
		connect.NewUnaryHandlerSimple(path, removedStatus).ServeHTTP(out, q)
		return true
	}
	if path == apiv1connect.FanfoldClusterStatusProcedure || path == "/livez" { // no node forwards these
		return false
	}
	r.removed.CompareAndSwap(nil, at)
	if r.removed.Load() != at && r.others.add(path) > 1 {
		return false
	}
	writeNodeRemoved(out, q)
	return true
}

// removedStatus names no leader, so an SDK must try its other address by itself.
func removedStatus(context.Context, *apiv1.ClusterStatusRequest) (*apiv1.ClusterStatusResponse, error) {
	return &apiv1.ClusterStatusResponse{NodeId: "n2"}, nil
}

func (r *removal) wantNoticed() {
	r.w.Helper()
	if r.removed.Load() == nil {
		r.w.Error("the driver has used neither of its addresses since the removal")
	}
}

// writeNodeRemoved responds as a leader does to a call that a removed node has forwarded.
func writeNodeRemoved(out http.ResponseWriter, r *http.Request) {
	info := &apiv1.ErrorInfo{
		Code: "NO_LEADER", Message: "node n2, which forwarded this call, is no longer a member: use another node",
	}
	if strings.HasPrefix(r.URL.Path, "/v1/") {
		out.Header().Set("Content-Type", "application/json")
		out.WriteHeader(http.StatusServiceUnavailable)
		_, _ = io.WriteString(out, marshal(callError{Code: info.Code, Message: info.Message}))
		return
	}
	detail, err := connect.NewErrorDetail(info)
	if err != nil {
		panic(err)
	}
	rejection := connect.NewError(connect.CodeUnavailable, errors.New(info.Message))
	rejection.AddDetail(detail)
	_ = connect.NewErrorWriter().Write(out, r, rejection) // the driver may have gone
}
