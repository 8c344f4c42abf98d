package worker

import (
	"context"
	"errors"
	"slices"
	"time"

	"connectrpc.com/connect"

	apiv1 "github.com/fanfold/fanfold/sdk/api/v1"
	"github.com/fanfold/fanfold/sdk/api/wire"
	"github.com/fanfold/fanfold/sdk/internal/conn"
)

// A large value in a report would hold up the heartbeats behind it, and start over after each
// timeout. So it goes ahead in pieces, and the report only refers to it. The leader is told that the
// handler has finished, and then waits for as long as pieces arrive (docs/internals/sessions.md).

const (
	// A value of up to smallValue always travels in its message, and one above largeValue never does.
	// Those in between do if they fit into the window.
	smallValue, largeValue = 1 << 10, 32 << 10
	// finishedAfter is how long an upload lasts before the leader is told. Quick ones thus cost no
	// log entry.
	finishedAfter = 100 * time.Millisecond
	// maxPieces limits the requests in flight, each of which needs a connection.
	maxPieces = conn.MaxUploads
	// stallTTLs is for how many TTLs uploads may stand still. The leader has the same limit.
	stallTTLs = 4
	// versionOfUploads is the cluster version from which every node has the call.
	versionOfUploads = 12
)

// upload is the large values of a report or a journal write, until that message is answered.
type upload struct {
	finished *apiv1.Finished
	docs     [][]byte
	// deliver queues the message, with references to docs. giveUp ends it without them. Both need mu.
	deliver func(refs []*apiv1.Value)
	giveUp  func()

	ctx      context.Context // ends when the upload is forgotten
	cancel   context.CancelFunc
	refs     []*apiv1.Value // to the docs that have arrived
	id       []byte         // of the next one
	offset   int            // how much of that the leader has
	inFlight bool
	failures int // in a row
}

func (u *upload) isComplete() bool { return len(u.refs) == len(u.docs) }

// uploader sends the pieces of a session's uploads. Guarded by session.mu.
type uploader struct {
	session    *session
	window     window
	all        map[fence]*upload
	queue      []*upload         // the incomplete ones, oldest first
	finished   []*apiv1.Finished // unsent
	advanced   time.Time         // when the leader last took a piece, or the queue began to fill
	toldToWait time.Time         // see noteWait
	pieces     int               // in flight
	sending    int               // their bytes
	// inline has the sizes of the values above smallValue that travel in unanswered messages.
	inline      map[fence]int
	inlineBytes int
}

// admit reports whether values of that size may travel in an attempt's message, and counts them
// until forget.
func (up *uploader) admit(f fence, size int) bool {
	return size <= smallValue || (size <= largeValue && up.reserve(f, size))
}

// admitItems is admit for the results of map items that share a report.
func (up *uploader) admitItems(f fence, results [][]byte) bool {
	size := 0
	for _, result := range results {
		if len(result) > smallValue {
			size += len(result)
		}
	}
	return size == 0 || up.reserve(f, size)
}

func (up *uploader) reserve(f fence, size int) bool {
	if up.inlineBytes+size > up.window.size {
		return false
	}
	up.inline[f] += size
	up.inlineBytes += size
	return true
}

// start uploads the docs of u from their beginning.
func (up *uploader) start(u *upload) {
	s, f := up.session, fenceOf(u.finished.Fence)
	up.forget(f)
	u.ctx, u.cancel = context.WithCancel(s.life)
	u.id = newNonce()
	if len(up.queue) == 0 {
		up.advanced = time.Now()
	}
	up.all[f] = u
	up.queue = append(up.queue, u)
	time.AfterFunc(finishedAfter, func() {
		s.mu.Lock()
		defer s.mu.Unlock()
		if up.all[f] == u && !u.isComplete() {
			up.finished = append(up.finished, u.finished)
			s.sender.wakeUp()
		}
	})
	up.sendPieces()
}

// restart is for a message whose values the leader no longer has, as after a failover. It reports
// false if the message had no upload.
func (up *uploader) restart(f fence) bool {
	u := up.all[f]
	if u != nil && u.isComplete() { // otherwise the message was sent twice
		up.start(&upload{finished: u.finished, docs: u.docs, deliver: u.deliver, giveUp: u.giveUp})
	}
	return u != nil
}

// forget is called when an attempt's message has been answered.
func (up *uploader) forget(f fence) {
	up.inlineBytes -= up.inline[f]
	delete(up.inline, f)
	if u := up.all[f]; u != nil {
		u.cancel()
		delete(up.all, f)
		up.dequeue(u)
	}
}

func (up *uploader) dequeue(u *upload) {
	if i := slices.Index(up.queue, u); i >= 0 {
		up.queue = slices.Delete(up.queue, i, i+1)
	}
}

// isUploading reports whether an attempt's message waits for its values.
func (up *uploader) isUploading(f fence) bool { return up.all[f] != nil && !up.all[f].isComplete() }

// drop ends the upload of an attempt that has been revoked, because the leader would reject it.
func (up *uploader) drop(f fence) {
	if up.isUploading(f) {
		u := up.all[f]
		up.forget(f)
		u.giveUp()
	}
}

// resend prepares for a new link, whose leader or proxy may be another.
func (up *uploader) resend() {
	up.window.maxPiece = wire.MaxPiece
	up.finished = nil
	for _, u := range up.queue {
		up.finished = append(up.finished, u.finished)
	}
}

// take adds the unsent news of finished handlers to m.
func (up *uploader) take(m *apiv1.WorkRequest) {
	n := min(len(up.finished), maxReports)
	m.Finished, up.finished = up.finished[:n:n], up.finished[n:]
}

// timeLeft returns how long the uploads may still stand still.
func (up *uploader) timeLeft() time.Duration {
	return stallTTLs*up.session.lease.ttl - min(time.Since(up.advanced), time.Since(up.toldToWait))
}

// noteWait is called when a node answers that it has no leader or no room. A drain outlasts that.
func (up *uploader) noteWait() { up.toldToWait = time.Now() }

// sendPieces fills the window. The oldest upload comes first: side by side, all would finish late.
func (up *uploader) sendPieces() {
	s := up.session
	for _, u := range up.queue {
		if u.inFlight {
			continue
		}
		doc := u.docs[len(u.refs)]
		n := min(len(doc)-u.offset, up.window.size, up.window.maxPiece)
		if up.sending+n > up.window.size || up.pieces == maxPieces || s.life.Err() != nil {
			return
		}
		u.inFlight = true
		up.pieces++
		up.sending += n
		go up.send(u, &piece{
			request: &apiv1.UploadRequest{
				Session: s.id, Namespace: s.client.Namespace(),
				Id: u.id, Size: uint64(len(doc)), Offset: uint64(u.offset), Data: doc[u.offset : u.offset+n],
			},
			doc: doc, failures: u.failures, load: up.sending + up.inlineBytes,
		})
	}
}

// piece is one request of an upload.
type piece struct {
	request  *apiv1.UploadRequest
	doc      []byte // the whole value
	failures int    // before this request
	load     int    // the unacknowledged bytes, with its own

	released bool
	sent     time.Time
	timeout  time.Duration
	offset   int
	ref      *apiv1.Value // once the value is complete
}

// send makes a request, and then the next ones. It runs without mu.
func (up *uploader) send(u *upload, p *piece) {
	s := up.session
	base, err := up.exchange(u.ctx, p)
	if err != nil && u.ctx.Err() == nil {
		up.recover(u, p, base, err)
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	u.inFlight = false
	up.release(p)
	if err == nil && u.ctx.Err() == nil {
		up.acknowledge(u, p)
	} else {
		u.failures++
	}
	up.sendPieces()
}

// release frees a piece's part of the window, once.
func (up *uploader) release(p *piece) {
	if !p.released {
		p.released = true
		up.pieces--
		up.sending -= len(p.request.Data)
	}
}

func (up *uploader) exchange(ctx context.Context, p *piece) (base string, err error) {
	client := up.session.client
	base, api := client.Pick(ctx)
	p.sent = time.Now()
	err = client.Router().Try(ctx, base, p.failures, conn.TryTimeout, func(ctx context.Context) error {
		deadline, _ := ctx.Deadline()
		p.timeout = time.Until(deadline)
		res, err := api.Upload(ctx, p.request)
		p.offset = int(res.GetOffset())
		if res.GetBlob() != nil {
			p.ref = &apiv1.Value{Blob: res.Blob}
		}
		return err
	})
	mayBeRelease09 := up.session.clusterVersion.Load() < versionOfUploads // as after a rollback
	if mayBeRelease09 && connect.CodeOf(err) == connect.CodeUnimplemented {
		p.sent = time.Time{} // that renews no lease
		p.ref, err = client.Value(ctx, p.doc)
	}
	if err == nil && p.ref == nil && (p.offset < 0 || p.offset >= len(p.doc)) {
		err = errors.New("the response to an upload has an invalid offset")
	}
	return base, err
}

// recover learns from a failed request, and pauses before the next. Even a final rejection is
// repeated, because the work is done and a proxy may be repaired. The leader ends that wait.
func (up *uploader) recover(u *upload, p *piece, base string, err error) {
	s, size := up.session, len(p.request.Data)
	v := s.client.Classify(base, err)
	code, isAnswered := s.worker.Errors.RejectionCode(v.Err)
	s.mu.Lock()
	switch {
	case errors.Is(err, wire.ErrBodyTooLarge):
		v.Final = !up.window.lowerMaxPiece(size)
	case !isAnswered:
		up.window.shrink(size)
	}
	if isTransient(code) {
		up.noteWait()
	}
	if v.Final { // a proxy may reject only this value
		up.release(p)
		up.sendPieces()
	}
	stalled := time.Since(up.advanced)
	s.mu.Unlock()
	if stalled >= conn.TransferWarnAfter && s.client.IsTransferWarningDue() {
		s.log.Warn("the upload of a result keeps failing, and is retried",
			"job", jobOfTask(u.finished.Task), "error", v.Err)
	}
	if v.Final {
		v.After = rejectionPause
	}
	s.client.Pause(u.ctx, p.failures, v)
}

// acknowledge handles the leader's response to a piece.
func (up *uploader) acknowledge(u *upload, p *piece) {
	s := up.session
	u.failures = 0
	u.offset = p.offset
	up.advanced = time.Now()
	s.lease.extend(p.sent)
	up.window.adjust(len(p.request.Data), p.load, time.Since(p.sent), min(p.timeout/2, s.lease.ttl/5))
	if p.ref == nil {
		return
	}
	u.refs = append(u.refs, p.ref)
	u.id = newNonce()
	u.offset = 0
	if u.isComplete() {
		up.dequeue(u)
		u.deliver(u.refs)
	}
}
