package engine

import (
	"context"
	"errors"
	"slices"
	"sync"
	"time"

	"github.com/fanfold/fanfold/fsm"
	"github.com/fanfold/fanfold/fsm/fsmpb"
)

// A worker uploads a value in pieces that suit its link. The leader collects them into the chunks of a
// blob. What is short of a chunk stays in its memory, and so does a value that needs no blob, until
// its report arrives. A failover loses those bytes, and the worker sends them again.

const (
	// maxUploadBytes limits the memory for those bytes.
	maxUploadBytes = 128 << 20
	// uploadOverhead is what an upload counts for besides its bytes.
	uploadOverhead = 1 << 10
	// uploadLasts is how long they are kept after the latest piece.
	uploadLasts = 2 * time.Minute
)

// Piece is a part of a value.
type Piece struct {
	ID     [16]byte // of the value
	Size   int      // of the value
	Offset int
	Data   []byte
}

// Upload takes a piece, and returns how much of the value the cluster has. A piece that would leave
// a gap is ignored. Once a value above fsm.ChunkBytes is complete, sum is the checksum of its blob.
// A smaller one waits for TakeUpload.
func (s *Stream) Upload(ctx context.Context, p Piece) (have int, sum []byte, err error) {
	have, sum, advanced, err := s.collect(ctx, p)
	refusal, _ := errors.AsType[*fsm.Refusal](err)
	isToldToWait := errors.Is(err, ErrOverloaded) || saysToWait(refusal)
	isHeldUp := err != nil && ctx.Err() != nil
	if (advanced && err == nil) || isToldToWait || isHeldUp {
		s.session.Load().progress.noteUpload(s.e.mono())
	}
	return have, sum, err
}

func saysToWait(r *fsm.Refusal) bool { return r != nil && r.Code == fsm.CodeOverloaded }

func (s *Stream) collect(ctx context.Context, p Piece) (have int, sum []byte, advanced bool, err error) {
	e, isBlob := s.e, p.Size > fsm.ChunkBytes
	if r := e.RefusesResult(isBlob); r != nil {
		return 0, nil, false, r
	}
	key := uploadKey{s.Session(), p.ID}
	u, err := e.uploads.open(key, p.Size, e.mono())
	if err != nil {
		return 0, nil, false, err
	}
	select {
	case u.busy <- struct{}{}:
		defer func() { <-u.busy }()
	case <-ctx.Done():
		return 0, nil, false, context.Cause(ctx)
	}
	stored := 0
	if isBlob {
		if stored, sum, err = e.cfg.Machine.UnclaimedBlob(p.ID); err != nil || stored >= p.Size {
			e.uploads.remove(key)
			return stored, sum, false, err
		}
	}
	advanced = u.add(stored, p)
	if isBlob {
		err = u.store(For(ctx, s.namespace()), e, p.ID)
	}
	have = u.start + len(u.data)
	if err != nil || !isBlob || have < p.Size {
		return have, nil, advanced, err
	}
	e.uploads.remove(key)
	have, sum, err = e.cfg.Machine.UnclaimedBlob(p.ID)
	return have, sum, advanced, err
}

// TakeUpload returns and forgets a complete value of at most fsm.ChunkBytes bytes. It returns nil if
// this leader does not have all of it.
func (s *Stream) TakeUpload(id [16]byte) []byte {
	u := s.e.uploads.remove(uploadKey{s.Session(), id})
	if u == nil || u.size > fsm.ChunkBytes {
		return nil
	}
	u.busy <- struct{}{}
	defer func() { <-u.busy }()
	if len(u.data) < u.size {
		return nil
	}
	return u.data
}

// partialValue is the part of a value that is not in a blob.
type partialValue struct {
	size int
	used time.Duration // by mono; guarded by uploadBuffers.mu

	busy  chan struct{} // capacity 1; full during a request, which its repeat may overtake; guards what follows
	start int           // the offset of data
	data  []byte
}

func (u *partialValue) cost() int { return min(u.size, fsm.ChunkBytes) + uploadOverhead }

// add appends what is new of a piece, and reports whether there was any. stored is the blob's size.
func (u *partialValue) add(stored int, p Piece) bool {
	if stored != u.start { // an earlier leader or an interrupted request has stored more, or the blob has expired
		u.data = nil
		u.start = stored
	}
	known := u.start + len(u.data) - p.Offset
	if known < 0 || known >= len(p.Data) {
		return false
	}
	u.data = append(u.data, p.Data[known:]...)
	return true
}

// store moves the complete chunks to the blob. After an error it drops them, so that a value never
// holds more than a chunk between requests.
func (u *partialValue) store(ctx context.Context, e *Engine, id [16]byte) error {
	n := len(u.data)
	if u.start+n < u.size {
		n -= n % fsm.ChunkBytes
	}
	if n == 0 {
		return nil
	}
	var cmds []*fsmpb.Command
	for chunk := range slices.Chunk(u.data[:n], fsm.ChunkBytes) {
		put := &fsmpb.PutChunk{Blob: id[:], Index: uint32(u.start/fsm.ChunkBytes + len(cmds)), Data: chunk}
		cmds = append(cmds, &fsmpb.Command{Kind: &fsmpb.Command_PutChunk{PutChunk: put}})
	}
	r, err := e.execute(ctx, bulk, cmds...)
	for i := 0; err == nil && i < len(cmds); i++ {
		if refusal := r.answers[i].Refusal; refusal != nil {
			err = refusal
		}
	}
	if err != nil {
		u.data = nil
		return err
	}
	u.start += n
	u.data = slices.Clone(u.data[n:])
	return nil
}

// uploadKey includes the session, so that no worker can add to another's value or report it.
type uploadKey struct {
	session uint64
	id      [16]byte
}

// uploadBuffers holds the partial values of a term.
type uploadBuffers struct {
	mu    sync.Mutex // guards what follows
	all   map[uploadKey]*partialValue
	bytes int // the sum of their costs
	swept time.Duration
}

// open returns a partial value. A new one reserves all that it can need, so that the
// uploads which have begun can finish.
func (b *uploadBuffers) open(key uploadKey, size int, now time.Duration) (*partialValue, error) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.sweep(now)
	u := b.all[key]
	switch {
	case u == nil && b.bytes >= maxUploadBytes:
		return nil, ErrOverloaded
	case u == nil:
		u = &partialValue{size: size, busy: make(chan struct{}, 1)}
		b.all[key] = u
		b.bytes += u.cost()
	case u.size != size:
		return nil, &fsm.Refusal{Code: fsm.CodeInvalid, Message: "all pieces of an upload must state the same size"}
	}
	u.used = now
	return u, nil
}

// sweep drops the values whose workers have given up. Precondition: mu is held.
func (b *uploadBuffers) sweep(now time.Duration) {
	if b.all == nil {
		b.all = map[uploadKey]*partialValue{}
	}
	if now-b.swept < uploadLasts/8 {
		return
	}
	b.swept = now
	for key, u := range b.all {
		if now-u.used > uploadLasts {
			b.bytes -= u.cost()
			delete(b.all, key)
		}
	}
}

func (b *uploadBuffers) remove(key uploadKey) *partialValue {
	b.mu.Lock()
	defer b.mu.Unlock()
	u := b.all[key]
	if u != nil {
		b.bytes -= u.cost()
		delete(b.all, key)
	}
	return u
}
