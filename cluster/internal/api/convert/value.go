package convert

import (
	"bytes"
	"context"
	"crypto/rand"
	"crypto/sha256"
	"encoding/binary"
	"encoding/json"
	"runtime"
	"slices"

	"github.com/tidwall/gjson"

	"github.com/fanfold/fanfold/dag/portable"
	"github.com/fanfold/fanfold/engine"
	"github.com/fanfold/fanfold/fsm"
	"github.com/fanfold/fanfold/fsm/fsmpb"
	apiv1 "github.com/fanfold/fanfold/sdk/api/v1"
)

// JSONNull is the default for a missing value. Callers must not modify it.
var JSONNull = []byte("null")

// ParseValue validates an inline value or a blob reference. A missing value is JSON's null.
func ParseValue(what string, v *apiv1.Value) (*fsmpb.Value, error) {
	out := new(fsmpb.Value)
	return out, FillValue(out, what, v)
}

// FillValue is like ParseValue, but stores the value in out.
func FillValue(out *fsmpb.Value, what string, v *apiv1.Value) error {
	inline, blob := v.GetInline(), v.GetBlob()
	switch {
	case blob != nil && len(inline) > 0:
		return Invalid("%s is given both inline and as a blob: omit one", what)
	case blob != nil:
		return fillBlob(out, what, blob)
	case len(inline) > InlineMax:
		return TooLarge("%s is %d bytes; the inline maximum is %d: upload larger values as a blob (PutChunk)",
			what, len(inline), InlineMax)
	case len(inline) == 0:
		out.Inline = JSONNull
	case !ValidJSON(inline):
		return InvalidJSON(what, inline)
	default:
		out.Inline = inline
	}
	return nil
}

func fillBlob(out *fsmpb.Value, what string, b *apiv1.Blob) error {
	switch {
	case len(b.GetId()) != BlobIDBytes:
		return Invalid("%s: a blob ID must be %d bytes, not %d", what, BlobIDBytes, len(b.GetId()))
	case b.GetSize() == 0:
		return Invalid("%s: an empty blob is not valid JSON", what)
	case b.GetSize() > BlobMax:
		return TooLarge("%s is %d bytes; the maximum is %d: store the data elsewhere and pass a reference",
			what, b.GetSize(), BlobMax)
	case len(b.GetSha256()) != 32:
		return Invalid("%s: sha256 must be 32 bytes, not %d", what, len(b.GetSha256()))
	}
	out.Blob = &fsmpb.Blob{Id: b.GetId(), Size: b.GetSize(), Sha256: b.GetSha256()}
	return nil
}

// NestingMax is the nesting depth that encoding/json allows.
const NestingMax = 10_000

// longDocument is the size from which ValidJSON yields the processor. A call may carry megabytes of
// documents, and a small concurrent submission would wait for all of them.
const longDocument = 4 << 10

// ValidJSON is like json.Valid, but faster, which matters because it reads every
// input and result. gjson has a depth limit of its own, so it is used only for documents with too
// few brackets to exceed NestingMax.
func ValidJSON(doc []byte) (valid bool) {
	if isPlainString(doc) {
		valid = true
	} else if len(doc) <= NestingMax || bytes.Count(doc, []byte{'['})+bytes.Count(doc, []byte{'{'}) <= NestingMax {
		valid = gjson.ValidBytes(doc)
	} else {
		valid = json.Valid(doc)
	}
	if len(doc) >= longDocument {
		runtime.Gosched()
	}
	return valid
}

// isPlainString reports whether a document is one string without escapes, as an encoded []byte is.
func isPlainString(doc []byte) bool {
	if len(doc) < 2 || doc[0] != '"' || bytes.IndexByte(doc[1:], '"') != len(doc)-2 || bytes.IndexByte(doc, '\\') >= 0 {
		return false
	}
	const ones, highBits = 0x0101010101010101, 0x8080808080808080
	for ; len(doc) >= 8; doc = doc[8:] {
		if x := binary.LittleEndian.Uint64(doc); (x-' '*ones)&^x&highBits != 0 { // a byte is below ' '
			return false
		}
	}
	return !slices.ContainsFunc(doc, func(c byte) bool { return c < ' ' })
}

// InvalidJSON explains why a document failed validation. A well-formed one fails if it is too deep.
func InvalidJSON(what string, doc []byte) error {
	if err := portable.CheckJSON(doc); err != nil && err.Context == portable.TooDeep {
		return Invalid("%s is nested too deeply; the maximum is %d levels", what, NestingMax)
	}
	return Invalid("%s is not valid JSON: encode it with encoding/json", what)
}

// StoreValue returns a job's input as an inline value if it is small. Otherwise it commits doc in
// chunks and returns a reference to the blob.
func StoreValue(ctx context.Context, eng *engine.Engine, doc []byte) (*fsmpb.Value, error) {
	if len(doc) <= InlineMax {
		return &fsmpb.Value{Inline: doc}, nil
	}
	id := make([]byte, BlobIDBytes)
	_, _ = rand.Read(id) // never fails
	var sums []byte
	n := uint32(0)
	for part := range slices.Chunk(doc, fsm.ChunkBytes) {
		if r := eng.Refuses(); r != nil {
			return nil, r
		}
		if _, err := eng.PutChunk(ctx, &fsmpb.PutChunk{Blob: id, Index: n, Data: part}); err != nil {
			return nil, err
		}
		sum := sha256.Sum256(part)
		sums = append(sums, sum[:]...)
		n++
	}
	sum := sha256.Sum256(sums)
	return &fsmpb.Value{Blob: &fsmpb.Blob{Id: id, Size: uint64(len(doc)), Sha256: sum[:]}}, nil
}
