package job

import (
	"errors"
	"fmt"
	"iter"

	"github.com/fanfold/fanfold/fsm/internal/nodestats"
	"github.com/fanfold/fanfold/fsm/internal/record"
	"github.com/fanfold/fanfold/fsm/internal/store"
)

// Reader reads single keys. A returned value stays valid, and must not be modified.
type Reader interface {
	Get(key []byte) []byte     // returns nil if the key does not exist
	MustGet(key []byte) []byte // panics with a record.Fault if the key does not exist
}

// ErrNotFound is returned by reads for an ID that does not exist.
var ErrNotFound = errors.New("fsm: not found")

// Committed is a Reader of what Pebble has committed, either currently or in a snapshot. It does
// not see the write buffer.
type Committed struct {
	Store store.Reader

	Values *ValueCache     // nil: Get copies every record
	Work   *nodestats.Work // nil: nothing is counted
}

func (d Committed) Get(key []byte) []byte {
	v, closer := d.Store.Borrow(key)
	if closer == nil {
		return nil
	}
	copied := true
	if d.Values != nil && len(v) >= largeValue && key[0] == record.TagData {
		v, copied = d.Values.share(key, v)
	} else {
		v = append(make([]byte, 0, len(v)), v...)
	}
	if d.Work != nil {
		d.Work.KeysRead++
		if copied {
			d.Work.BytesRead += len(v)
		}
	}
	record.Must(closer.Close())
	return v
}

func (d Committed) MustGet(key []byte) []byte { return MustExist(d.Get(key), key) }

// MustExist returns v, the value read for key. It panics with a record.Fault if v is nil.
func MustExist(v, key []byte) []byte {
	if v == nil {
		panic(record.Fault{Err: fmt.Errorf("fsm: key %x is missing: %w", key, record.ErrDamaged)})
	}
	return v
}

// Scan calls f for every key in [low, high), in order, until f returns false. Key and value are
// valid only during the call.
func (d Committed) Scan(low, high []byte, f func(key, val []byte) bool) {
	if skipped := d.Store.Scan(low, high, f); d.Work != nil {
		d.Work.Skipped += skipped
	}
}

// Ascend calls f for the first limit keys in [low, high), like the method of a transaction.
func (d Committed) Ascend(low, high []byte, limit int, f func(key, val []byte)) {
	d.Scan(low, high, func(key, val []byte) bool {
		f(key, val)
		limit--
		return limit != 0
	})
}

// ScanTag iterates over all keys with a tag, in order. Key and value are valid only until the next
// iteration.
func (d Committed) ScanTag(tag byte) iter.Seq2[[]byte, []byte] {
	return func(yield func(key, val []byte) bool) { d.Scan([]byte{tag}, []byte{tag + 1}, yield) }
}

// Iter iterates over the keys in [low, high). The caller closes it.
func (d Committed) Iter(low, high []byte) store.Iterator { return d.Store.Iter(low, high) }

// JobHead decodes only the namespace and the state of a job, or returns ErrNotFound.
func (k Committed) JobHead(id record.JobID) (namespace string, s record.JobState, err error) {
	b := k.Get(record.KeyJob(id))
	if b == nil {
		return "", 0, ErrNotFound
	}
	d := record.NewDecoder("job", b)
	namespace = d.Str()
	d.Raw(len(record.GraphHash{})) // skip the graph hash
	s = record.JobState(d.Byte())
	d.End()
	return namespace, s, nil
}
