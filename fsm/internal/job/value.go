package job

import (
	"bytes"
	"crypto/sha256"

	"github.com/fanfold/fanfold/fsm/fsmpb"
	"github.com/fanfold/fanfold/fsm/internal/record"
)

const (
	// MaxInline is the largest payload, in bytes, that a command can contain. A larger one is
	// uploaded as a blob.
	MaxInline = 256 << 10
	// ChunkBytes is the size of every chunk of a blob but the last.
	ChunkBytes = 256 << 10
	// MaxBlob is the largest payload in bytes.
	MaxBlob = 64 << 20
	// BlobUnclaimedMS is how long an uploaded blob is kept if no job claims it: one hour.
	BlobUnclaimedMS = 3_600_000
)

// Value is a stored payload: either inline bytes or a reference to a blob.
type Value struct {
	Inline []byte
	Blob   *BlobRef
}

// BlobRef refers to a blob. Sum is its content hash (Blob.Sum).
type BlobRef struct {
	ID   record.BlobID
	Size uint64
	Sum  [32]byte
}

// Size returns the length of the payload in bytes.
func (v Value) Size() uint64 {
	if v.Blob != nil {
		return v.Blob.Size
	}
	return uint64(len(v.Inline))
}

// Equal reports whether two values have the same content. An inline value never equals a blob.
func (v Value) Equal(w Value) bool {
	if v.Blob == nil || w.Blob == nil {
		return v.Blob == nil && w.Blob == nil && bytes.Equal(v.Inline, w.Inline)
	}
	return v.Blob.Size == w.Blob.Size && v.Blob.Sum == w.Blob.Sum
}

// Matches reports whether a value in a command has the same content as v. Blobs are compared by
// size and hash, so the blob need not have been uploaded again.
func (v Value) Matches(p *fsmpb.Value) bool {
	if b := p.GetBlob(); b != nil {
		return v.Blob != nil && v.Blob.Size == b.Size && bytes.Equal(v.Blob.Sum[:], b.Sha256)
	}
	return v.Blob == nil && bytes.Equal(v.Inline, p.GetInline())
}

func EncodeValue(v Value) []byte {
	e := record.NewEncoder(max(len(v.Inline)+8, 64)) // sized tightly, because a cached job may keep it
	encodeValue(&e, v)
	return e
}

func DecodeValue(b []byte) Value {
	d := record.NewDecoder("value", b)
	v := decodeValue(d)
	d.End()
	return v
}

func encodeValue(e *record.Encoder, v Value) {
	if v.Blob == nil {
		e.Byte(0)
		e.Bytes(v.Inline)
		return
	}
	e.Byte(1)
	e.Raw(v.Blob.ID[:])
	e.Uint(v.Blob.Size)
	e.Raw(v.Blob.Sum[:])
}

func decodeValue(d *record.Decoder) Value {
	if d.Byte() == 0 {
		return Value{Inline: d.Bytes()}
	}
	r := new(BlobRef)
	copy(r.ID[:], d.Raw(16))
	r.Size = d.Uint()
	copy(r.Sum[:], d.Raw(32))
	return Value{Blob: r}
}

// TaskResult is the stored result of a task: its value or, with dag.Options.Settled, its error.
type TaskResult struct {
	Fence record.Fence // of the attempt whose result was accepted
	Dead  bool         // the task failed, and Value is {"error":{...}}
	Value Value
	By    Run // the attempt that produced it
}

// resultOverhead is enough for the other fields of a usual result with an inline value.
const resultOverhead = 40

func EncodeResult(r TaskResult) []byte {
	e := record.NewEncoder(len(r.Value.Inline) + len(r.By.Worker) + resultOverhead)
	e.Fence(r.Fence)
	e.Bool(r.Dead)
	encodeValue(&e, r.Value)
	encodeRun(&e, r.By)
	return e
}

func DecodeResult(b []byte) TaskResult {
	d := record.NewDecoder("result", b)
	r := TaskResult{Fence: d.Fence(), Dead: d.Bool(), Value: decodeValue(d), By: decodeRun(d)}
	d.End()
	return r
}

// ResultValue is DecodeResult(b).Value, without the cost of decoding the attempt.
func ResultValue(b []byte) Value {
	d := record.NewDecoder("result", b)
	d.Fence()
	d.Bool()
	return decodeValue(d)
}

// StoredValue decodes the value in record b, whose key is that of an input or of a result.
func StoredValue(key, b []byte) Value {
	if key[17] == record.PartInput {
		return DecodeValue(b)
	}
	return ResultValue(b)
}

// Blob is the record of a large payload that is uploaded in chunks.
type Blob struct {
	Size    uint64
	Chunks  uint32
	Owner   record.JobID // zero: not claimed yet
	Expires int64        // when it is deleted if still unclaimed, unix ms
	Sums    []byte       // the SHA-256 sum of each chunk, concatenated
}

func (b *Blob) Encode() []byte {
	e := record.NewEncoder(64 + len(b.Sums))
	e.Uint(b.Size)
	e.Uint(uint64(b.Chunks))
	e.Raw(b.Owner[:])
	e.Int(b.Expires)
	e.Bytes(b.Sums)
	return e
}

func DecodeBlob(raw []byte) *Blob {
	d := record.NewDecoder("blob", raw)
	b := &Blob{Size: d.Uint(), Chunks: d.U32()}
	copy(b.Owner[:], d.Raw(16))
	b.Expires = d.Int()
	b.Sums = d.Bytes()
	d.End()
	return b
}

// Sum returns the content hash: the SHA-256 of the concatenated SHA-256 sums of the chunks.
func (b *Blob) Sum() [32]byte { return sha256.Sum256(b.Sums) }

// BlobTimer returns the reference under which the expiry timer of a blob is set.
func BlobTimer(id record.BlobID) record.TaskRef { return record.TaskRef{Job: record.JobID(id)} }
