package job

import (
	"bytes"
	"crypto/sha256"

	"github.com/fanfold/fanfold/fsm/fsmpb"
	"github.com/fanfold/fanfold/fsm/record"
)

const (
	// MaxInline is the largest payload, in bytes, that a command carries itself.
	MaxInline = 256 << 10
	// ChunkBytes is the size of every chunk of a blob but the last.
	ChunkBytes = 256 << 10
	// MaxBlob is the largest payload in bytes.
	MaxBlob = 64 << 20
	// BlobUnclaimedMS is how long an upload may stay unused: 1 h.
	BlobUnclaimedMS = 3_600_000
)

// Value is a stored payload: bytes, or a blob.
type Value struct {
	Inline []byte
	Blob   *BlobRef
}

type BlobRef struct {
	ID   record.BlobID
	Size uint64
	Sum  [32]byte
}

// Size is how many bytes a value has.
func (v Value) Size() uint64 {
	if v.Blob != nil {
		return v.Blob.Size
	}
	return uint64(len(v.Inline))
}

func (v Value) Equal(w Value) bool {
	if v.Blob == nil || w.Blob == nil {
		return v.Blob == nil && w.Blob == nil && bytes.Equal(v.Inline, w.Inline)
	}
	return v.Blob.Size == w.Blob.Size && v.Blob.Sum == w.Blob.Sum
}

// Matches reports whether a message names this value. A blob need not be uploaded again for that.
func (v Value) Matches(p *fsmpb.Value) bool {
	if b := p.GetBlob(); b != nil {
		return v.Blob != nil && v.Blob.Size == b.Size && bytes.Equal(v.Blob.Sum[:], b.Sha256)
	}
	return v.Blob == nil && bytes.Equal(v.Inline, p.GetInline())
}

func EncodeValue(v Value) []byte {
	e := record.NewEncoder(max(len(v.Inline)+8, 64)) // a job may keep it: no room to spare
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

// TaskResult is what a task left: its value, or, in a settled map, its error.
type TaskResult struct {
	Fence record.Fence // of the attempt whose result was accepted
	Dead  bool         // value is {"error":{...}} of a dead item
	Value Value
	By    Run // the attempt
}

func EncodeResult(r TaskResult) []byte {
	e := record.NewEncoder(len(r.Value.Inline) + len(r.By.Worker) + 100)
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

// StoredValue reads the value at the key of an input or a result.
func StoredValue(key, b []byte) Value {
	if key[17] == record.PartInput {
		return DecodeValue(b)
	}
	return DecodeResult(b).Value
}

// Blob is an upload.
type Blob struct {
	Size    uint64
	Chunks  uint32
	Owner   record.JobID // zero: not claimed yet
	Expires int64        // unix ms, while not claimed
	Sums    []byte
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

// Sum is the content hash: SHA-256 of the chunks' SHA-256 sums, one after another.
func (b *Blob) Sum() [32]byte { return sha256.Sum256(b.Sums) }

func BlobTimer(id record.BlobID) record.TaskRef { return record.TaskRef{Job: record.JobID(id)} }
