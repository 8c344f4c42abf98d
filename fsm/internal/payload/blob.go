package payload

import (
	"bytes"
	"crypto/sha256"

	"github.com/fanfold/fanfold/fsm/fsmpb"
	"github.com/fanfold/fanfold/fsm/internal/job"
	"github.com/fanfold/fanfold/fsm/internal/record"
	"github.com/fanfold/fanfold/fsm/internal/refusal"
	"github.com/fanfold/fanfold/fsm/internal/txn"
)

// PutChunk stores one chunk of a blob, a payload that is too large for one command. Chunks must
// arrive in order, and all but the last must have job.ChunkBytes bytes. A blob that no job claims
// within an hour of its latest chunk is deleted.
//
// Refusals: INVALID (bad ID, size or order), TOO_LARGE (the blob would exceed job.MaxBlob),
// CONFLICT (a job has already claimed the blob).
//
// If repeated: the same chunk is accepted and changes nothing.
func PutChunk(t *txn.Tx, c *fsmpb.PutChunk) txn.Answer {
	if len(c.Blob) != 16 {
		return txn.Reject(refusal.CodeInvalid, "a blob is named by 16 random bytes")
	}
	if len(c.Data) == 0 || len(c.Data) > job.ChunkBytes {
		return txn.Reject(refusal.CodeInvalid, "a chunk has 1 to %d bytes, this one %d", job.ChunkBytes, len(c.Data))
	}
	id := record.BlobID(c.Blob)
	b := new(job.Blob)
	if raw := t.Get(record.KeyBlob(id)); raw != nil {
		b = job.DecodeBlob(raw)
	}
	sum := sha256.Sum256(c.Data)
	if c.Index < b.Chunks && [32]byte(b.Sums[c.Index*32:]) == sum {
		return txn.Answer{}
	}
	switch {
	case !b.Owner.IsZero():
		return txn.Reject(refusal.CodeConflict, "blob %x is in use: upload under a new id", c.Blob)
	case c.Index != b.Chunks || b.Size != uint64(b.Chunks)*job.ChunkBytes:
		return txn.Reject(refusal.CodeInvalid, "blob %x has %d chunks and %d bytes: send chunk %d next, and only the last one shorter than %d bytes",
			c.Blob, b.Chunks, b.Size, b.Chunks, job.ChunkBytes)
	case b.Size+uint64(len(c.Data)) > job.MaxBlob:
		return txn.Reject(refusal.CodeTooLarge, "a payload has at most %d bytes: store it elsewhere and pass a reference, or split it", job.MaxBlob)
	}
	if b.Expires != 0 {
		t.ClearTimer(b.Expires, record.TimerUnusedUpload, job.BlobTimer(id))
	}
	b.Expires = t.Now + job.BlobUnclaimedMS
	t.SetTimer(b.Expires, record.TimerUnusedUpload, job.BlobTimer(id))
	t.Set(record.KeyChunk(id, c.Index), c.Data)
	b.Chunks++
	b.Size += uint64(len(c.Data))
	b.Sums = append(b.Sums[:len(b.Sums):len(b.Sums)], sum[:]...)
	t.Set(record.KeyBlob(id), b.Encode())
	return txn.Answer{}
}

// Upload stores a document that the state machine has built as a blob with the given ID, and
// returns a reference to it. The blob is not claimed yet.
func Upload(t *txn.Tx, id record.JobID, doc []byte) (*fsmpb.Value, *refusal.Refusal) {
	sums := sha256.New()
	for i := 0; i*job.ChunkBytes < len(doc); i++ {
		chunk := bytes.Clone(doc[i*job.ChunkBytes : min(len(doc), (i+1)*job.ChunkBytes)])
		if a := PutChunk(t, &fsmpb.PutChunk{Blob: id[:], Index: uint32(i), Data: chunk}); a.Refusal != nil {
			return nil, a.Refusal
		}
		sum := sha256.Sum256(chunk)
		sums.Write(sum[:])
		t.Spend(len(chunk) / txn.WriteBytesPerCost)
	}
	return &fsmpb.Value{Blob: &fsmpb.Blob{Id: id[:], Size: uint64(len(doc)), Sha256: sums.Sum(nil)}}, nil
}

// NewValue turns a document that the state machine has built into a value for j. The caller must
// still call Claim. A document above job.MaxInline is uploaded as a blob, and only then is blobID
// called.
func NewValue(t *txn.Tx, j *job.Job, doc []byte, blobID func() record.JobID) (job.Value, *refusal.Refusal) {
	if len(doc) <= job.MaxInline {
		return job.Value{Inline: doc}, nil
	}
	blob, r := Upload(t, blobID(), doc)
	if r != nil {
		return job.Value{}, r
	}
	return CheckValue(t, blob, j.ID)
}

// CheckValue validates the payload of a command and converts it to a job.Value. A blob must be
// fully uploaded, and either unclaimed or owned by owner. CheckValue changes nothing.
func CheckValue(t *txn.Tx, p *fsmpb.Value, owner record.JobID) (job.Value, *refusal.Refusal) {
	ref := p.GetBlob()
	if ref == nil {
		if len(p.GetInline()) > job.MaxInline {
			return job.Value{}, refusal.New(refusal.CodeTooLarge,
				"the payload has %d bytes: above %d it has to be uploaded in chunks first (PutChunk)", len(p.GetInline()), job.MaxInline)
		}
		if len(p.GetInline()) == 0 {
			return job.Value{}, refusal.New(refusal.CodeInvalid, "the payload is empty: send a JSON document, null for nothing")
		}
		return job.Value{Inline: p.GetInline()}, nil
	}
	if len(ref.Id) != 16 || len(ref.Sha256) != 32 {
		return job.Value{}, refusal.New(refusal.CodeInvalid, "a blob is named by 16 bytes and a SHA-256 of 32")
	}
	v := job.Value{Blob: &job.BlobRef{ID: record.BlobID(ref.Id), Size: ref.Size, Sum: [32]byte(ref.Sha256)}}
	raw := t.Get(record.KeyBlob(v.Blob.ID))
	if raw == nil {
		return job.Value{}, refusal.New(refusal.CodeNotFound,
			"blob %x is not here: upload it (again) with PutChunk; an unused upload is removed after an hour", ref.Id)
	}
	b := job.DecodeBlob(raw)
	switch {
	case b.Size != ref.Size || b.Sum() != v.Blob.Sum:
		return job.Value{}, refusal.New(refusal.CodeInvalid,
			"blob %x has %d bytes and another content than named: upload it again under a new id", ref.Id, b.Size)
	case !b.Owner.IsZero() && b.Owner != owner:
		return job.Value{}, refusal.New(refusal.CodeConflict, "blob %x belongs to another job: upload the payload under a new id", ref.Id)
	}
	return v, nil
}

// Claim makes j the owner of v's blob, if v is one. The blob then lives until the job deletes it.
// Precondition: CheckValue has accepted v.
func Claim(t *txn.Tx, v job.Value, j *job.Job) {
	if v.Blob == nil {
		return
	}
	owner := j.ID
	b := job.DecodeBlob(t.MustGet(record.KeyBlob(v.Blob.ID)))
	if b.Owner == owner {
		return
	}
	t.ClearTimer(b.Expires, record.TimerUnusedUpload, job.BlobTimer(v.Blob.ID))
	b.Owner, b.Expires = owner, 0
	t.Set(record.KeyBlob(v.Blob.ID), b.Encode())
	t.Set(record.KeyOwned(owner, v.Blob.ID), nil)
	j.Blobs++
	j.Dirty = true
}

// DropBlob deletes a blob and its chunks, if it exists.
func DropBlob(t *txn.Tx, id record.BlobID) {
	raw := t.Get(record.KeyBlob(id))
	if raw == nil {
		return
	}
	b := job.DecodeBlob(raw)
	t.Spend(txn.KeyCost * int(b.Chunks))
	for n := uint32(0); n < b.Chunks; n++ {
		t.Del(record.KeyChunk(id, n))
	}
	t.Del(record.KeyBlob(id))
}

// DropBlobs removes the blobs that a job owns.
func DropBlobs(t *txn.Tx, j *job.Job) {
	if j.Blobs > 0 {
		t.Scan(record.KeyData(j.ID, record.PartBlob), func(k, _ []byte) bool {
			DropBlob(t, record.BlobID(k[18:34]))
			return true
		})
	}
}
