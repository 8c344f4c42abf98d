package api

import (
	"context"
	"net/http"
	"strconv"
	"time"

	"connectrpc.com/connect"

	apiv1 "github.com/fanfold/fanfold/sdk/api/v1"
	"github.com/fanfold/fanfold/sdk/api/v1/apiv1connect"
	"github.com/fanfold/fanfold/sdk/api/wire"
)

// Headers of GET /backup.
const (
	BackupCluster = "Fanfold-Cluster"
	BackupNode    = "Fanfold-Node"
	BackupIndex   = "Fanfold-Index" // that the node had applied when it began to answer
)

// backups answers GET /backup with the state of this node as it is at that moment, in the form of a snapshot. The work goes on beside it. One
// at a time: it reads the whole disk.
type backups struct {
	s                 *server
	taking, following chan struct{} // a value for each answer under way
}

func newBackups(s *server) *backups {
	return &backups{s: s, taking: make(chan struct{}, 1), following: make(chan struct{}, changesAtOnce)}
}

func (b *backups) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	done, ok := b.begin(w, r, b.taking)
	if !ok {
		return
	}
	defer done()
	if _, err := b.s.h.Machine().WriteBackup(&patient{w, http.NewResponseController(w)}); err != nil {
		b.s.logger.Warn("backup was interrupted", "to", r.RemoteAddr, "error", err)
		panic(http.ErrAbortHandler) // who reads must not take it for whole
	}
}

// begin takes one of the places and sets the headers, when this node is up to date; else it has answered.
func (b *backups) begin(w http.ResponseWriter, r *http.Request, places chan struct{}) (done func(), ok bool) {
	h := b.s.h
	_, leading := h.Leading()
	_, known := h.LeaderAPI()
	why := h.Unready()
	if !leading && !known {
		why = "it knows no leader, so its state may be stale"
	}
	if why == "" && h.ClusterID() == "" {
		why = "it has not joined a cluster yet"
	}
	if why == "" && !leading {
		if err := b.catchUp(r.Context()); err != nil {
			why = "it cannot catch up with the leader: " + err.Error()
		}
	}
	if why != "" {
		http.Error(w, "this node cannot be backed up now: "+why, http.StatusServiceUnavailable)
		return nil, false
	}
	select {
	case places <- struct{}{}:
	default:
		http.Error(w, "another backup of this node is in progress: use another node, or retry later", http.StatusTooManyRequests)
		return nil, false
	}
	status := h.Status()
	w.Header().Set("Content-Type", "application/octet-stream")
	w.Header().Set(BackupCluster, h.ClusterID())
	w.Header().Set(BackupNode, status.NodeID)
	w.Header().Set(BackupIndex, strconv.FormatUint(status.AppliedIndex, 10))
	return func() { <-places }, true
}

// catchUpWithin is how long a node that follows may take to have what the leader had.
const catchUpWithin = 10 * time.Second

// catchUp waits until this node has all that callers had been told before they asked for a backup.
func (b *backups) catchUp(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, catchUpWithin)
	defer cancel()
	leader, err := forward(ctx, b.s, connect.NewRequest(&apiv1.ClusterStatusRequest{}), apiv1connect.FanfoldClient.ClusterStatus)
	if err != nil {
		return err
	}
	return b.s.h.Machine().WaitApplied(ctx, leader.Msg.GetAppliedIndex())
}

// patient writes as long as the reader takes something: one that has stopped would keep what the state has deleted on the disk.
type patient struct {
	http.ResponseWriter
	control *http.ResponseController
}

func (p *patient) Write(b []byte) (int, error) {
	if err := p.control.SetWriteDeadline(time.Now().Add(wire.WriteTimeout)); err != nil {
		return 0, err
	}
	return p.ResponseWriter.Write(b)
}
