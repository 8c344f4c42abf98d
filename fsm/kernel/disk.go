package kernel

import (
	"errors"
	"fmt"

	"github.com/cockroachdb/pebble/v2"

	"github.com/fanfold/fanfold/fsm/record"
)

// disk reads what Pebble has committed, as of now or as of a snapshot.
type disk struct {
	r  pebble.Reader
	in *readers // nil: Apply reads. Of others a read ends by a fault when the store wants to close

	values *valueCache // nil: Get copies every record
	did    *Work       // nil: nothing is counted
}

func (d disk) Get(key []byte) []byte {
	d.in.goOn()
	v, closer, err := d.r.Get(key)
	if errors.Is(err, pebble.ErrNotFound) {
		return nil
	}
	record.Must(err)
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
	it := d.Iter(low, high)
	defer func() {
		if d.did != nil {
			steps := it.Stats().ForwardStepCount
			d.did.Skipped += max(steps[pebble.InternalIterCall]-steps[pebble.InterfaceCall], 0)
		}
		record.Must(it.Close())
	}()
	for ok := it.First(); ok; ok = it.Next() {
		v, err := it.ValueAndErr()
		record.Must(err)
		if !f(it.Key(), v) {
			return
		}
	}
	record.Must(it.Error())
}

// Iter iterates over the keys in [low, high). The caller closes it.
func (d disk) Iter(low, high []byte) iter {
	d.in.goOn()
	it, err := d.r.NewIter(&pebble.IterOptions{LowerBound: low, UpperBound: high})
	record.Must(err)
	return iter{it, d.in}
}

// iter ends its reader's call, by a fault, when the store wants to close: a list of millions would keep it waiting.
type iter struct {
	*pebble.Iterator
	in *readers
}

func (i iter) Next() bool {
	i.in.goOn()
	return i.Iterator.Next()
}

func (i iter) Prev() bool {
	i.in.goOn()
	return i.Iterator.Prev()
}
