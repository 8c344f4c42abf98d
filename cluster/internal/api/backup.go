package api

import (
	"context"
	"errors"
	"net/http"
	"strconv"
	"time"

	"github.com/fanfold/fanfold/cluster/backup"
	apiv1 "github.com/fanfold/fanfold/sdk/api/v1"
	"github.com/fanfold/fanfold/sdk/api/v1/apiv1connect"
	"github.com/fanfold/fanfold/sdk/api/wire"
)

// backups serves GET /backup, which streams a snapshot of this node's state while the node keeps
// working. Only one runs at a time, because it reads the whole store.
type backups struct {
	s                   *server
	snapshots, logReads chan struct{} // semaphores for full backups and for log reads
}

func newBackups(s *server) *backups {
	return &backups{s: s, snapshots: make(chan struct{}, 1), logReads: make(chan struct{}, concurrentChanges)}
}

func (b *backups) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	done, ok := b.begin(w, r, b.snapshots)
	if !ok {
		return
	}
	defer done()
	if _, err := b.s.host.Machine().WriteBackup(&deadlineWriter{w, http.NewResponseController(w)}); err != nil {
		b.s.logger.Warn("backup was interrupted", "to", r.RemoteAddr, "error", err)
		panic(http.ErrAbortHandler) // the client must not take the response for complete
	}
	b.s.backupMS.Store(b.s.cfg.Now().UnixMilli())
}

// begin checks that this node is up to date, acquires the given semaphore and sets the headers. If
// ok is false, it has written an error response.
func (b *backups) begin(w http.ResponseWriter, r *http.Request, places chan struct{}) (done func(), ok bool) {
	h := b.s.host
	if why := b.whyStale(r.Context()); why != "" {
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
	w.Header().Set(backup.ClusterHeader, h.ClusterID())
	w.Header().Set(backup.NodeHeader, status.NodeID)
	w.Header().Set(backup.IndexHeader, strconv.FormatUint(status.AppliedIndex, 10))
	return func() { <-places }, true
}

// whyStale returns why this node may lack acknowledged writes, or "" once it has them all.
func (b *backups) whyStale(ctx context.Context) string {
	h := b.s.host
	if h.Status().Blocked != "" {
		return "" // it is the only member, and has applied its log
	}
	_, leading := h.Leading()
	if _, known := h.LeaderAPI(); !leading && !known {
		return "it knows no leader, so its state may be stale"
	}
	if why := h.Unready(); why != "" {
		return why
	}
	if h.ClusterID() == "" {
		return "it has not joined a cluster yet"
	}
	if err := b.catchUp(ctx); err != nil {
		return "it cannot catch up with the leader: " + err.Error()
	}
	return ""
}

// catchUpTimeout is how long a node may take to reach the leader's applied index.
const catchUpTimeout = 10 * time.Second

// catchUp waits until this node has applied everything that was acknowledged before the backup was
// requested. The leader must confirm its term, because it may have been deposed without knowing.
func (b *backups) catchUp(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, catchUpTimeout)
	defer cancel()
	if eng, leading := b.s.host.Leading(); leading {
		return eng.VerifyLeader(ctx)
	}
	verified := withHeader(ctx, VerifyLeaderHeader, "1")
	leader, err := forward(verified, b.s, &apiv1.ClusterStatusRequest{}, apiv1connect.FanfoldClient.ClusterStatus)
	if err != nil {
		return err
	}
	return b.s.host.Machine().WaitApplied(ctx, leader.GetAppliedIndex())
}

// deadlineWriter sets a new deadline for each write. A stalled client would otherwise hold its
// snapshot open, which keeps deleted data on disk.
type deadlineWriter struct {
	http.ResponseWriter
	control *http.ResponseController
}

func (p *deadlineWriter) Write(b []byte) (int, error) {
	if err := p.control.SetWriteDeadline(time.Now().Add(wire.WriteTimeout)); err != nil {
		return 0, err
	}
	return p.ResponseWriter.Write(b)
}

// concurrentChanges limits the responses of GET /backup/changes that are in memory at once.
const concurrentChanges = 4

// changes serves GET /backup/changes?cluster=ID&after=INDEX with the applied entries after INDEX,
// encoded as backup.Change. If the cluster ID is missing or different, the response has only the
// headers. With &kept=CHECKED, the caller confirms that it has stored everything up to INDEX, and has
// checked that it can restore the entries up to CHECKED. With &broken, it reports that it cannot.
func (b *backups) changes(w http.ResponseWriter, r *http.Request) {
	query := r.URL.Query()
	after, err := strconv.ParseUint(query.Get("after"), 10, 64)
	if err != nil {
		http.Error(w, "after must be the index of the last entry that the caller has", http.StatusBadRequest)
		return
	}
	askedMS := b.s.wallMS() // first, so that this node catches up with everything before it
	done, ok := b.begin(w, r, b.logReads)
	if !ok {
		return
	}
	defer done()
	b.s.cfg.BackedUp(0) // record that a continuous backup exists
	if query.Get("cluster") != b.s.host.ClusterID() {
		return
	}
	if query.Has("kept") {
		b.s.cfg.BackedUp(after)
		b.s.backupMS.Store(b.s.cfg.Now().UnixMilli())
	}
	checked, _ := strconv.ParseUint(query.Get("kept"), 10, 64) // up to release 0.6, it has no value
	if claimed := checked > 0 || query.Has("broken"); claimed && b.s.cfg.Restorable != nil {
		b.s.cfg.Restorable(checked, askedMS)
	}
	switch changes, err := b.s.cfg.Changes(after); {
	case errors.Is(err, backup.ErrLogCut):
		http.Error(w, err.Error(), http.StatusGone)
	case err != nil:
		http.Error(w, err.Error(), http.StatusInternalServerError)
	default:
		w.Header().Set("Content-Length", strconv.Itoa(len(changes))) // lets the client detect truncation
		_, _ = (&deadlineWriter{w, http.NewResponseController(w)}).Write(changes)
	}
}
