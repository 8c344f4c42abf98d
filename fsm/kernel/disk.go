package kernel

import (
	"fmt"

	"github.com/fanfold/fanfold/fsm/internal/store"
	"github.com/fanfold/fanfold/fsm/record"
)

// disk reads what Pebble has committed, as of now or as of a snapshot.
type disk struct {
	r store.Reader

	values *valueCache // nil: Get copies every record
	did    *Work       // nil: nothing is counted
}

func (d disk) Get(key []byte) []byte {
	v, closer := d.r.Borrow(key)
	if closer == nil {
		return nil
	}
	copied := true
	if d.values != nil && len(v) >= largeValue && key[0] == record.TagData {
		v, copied = d.values.share(key, v)
	} else {
		v = append(make([]byte, 0, len(v)), v...)
	}
	if d.did != nil {
		d.did.KeysRead++
		if copied {
			d.did.BytesRead += len(v)
		}
	}
	record.Must(closer.Close())
	return v
}

func (d disk) MustGet(key []byte) []byte { return present(d.Get(key), key) }

func present(v, key []byte) []byte {
	if v == nil {
		panic(record.Fault{Err: fmt.Errorf("fsm: key %x is missing: the state is damaged", key)})
	}
	return v
}

// Scan calls f for every key in [low, high), in order, until f returns false. Key and value are
// valid only during the call.
func (d disk) Scan(low, high []byte, f func(key, val []byte) bool) {
	if skipped := d.r.Scan(low, high, f); d.did != nil {
		d.did.Skipped += skipped
	}
}

// Iter iterates over the keys in [low, high). The caller closes it.
func (d disk) Iter(low, high []byte) store.Iterator { return d.r.Iter(low, high) }
