package data

import (
	"bufio"
	"context"
	"crypto/sha256"
	"encoding/json"
	"fmt"
	"reflect"
	"runtime/debug"
	"unsafe"

	"github.com/fanfold/fanfold/sdk"
	"github.com/fanfold/fanfold/sdk/data/internal/codec"
	"github.com/fanfold/fanfold/sdk/data/internal/fieldloss"
	"github.com/fanfold/fanfold/sdk/data/internal/valuecache"
)

// SharedLookup declares the parameter of a broadcast join. Its value is a small table with one row
// for each key. A worker loads the table once, and its tasks share it, also with other jobs whose
// tables have the same rows. The table may take 1 GiB of memory, or a third of GOMEMLIMIT if that is
// less; a larger one fails the job.
func SharedLookup[K comparable, V any](name string) *Param[Table[K, V], LookupTable[K, V]] {
	p := PreparedParam(name, loadLookupTable[K, V])
	p.share()
	return p
}

// LookupTable is the read-only table of a [SharedLookup]. It is safe for concurrent use, and its
// zero value is empty.
type LookupTable[K comparable, V any] struct {
	byKey map[K]V
	// byEncoding replaces byKey if == would not compare the keys as the shuffle does.
	byEncoding map[string]V
	keys       *codec.Codec
}

// Find returns the value of a key. Keys match as in a [Join]: pointers by their targets, times by
// their instants, and null keys never. Other tasks share any slices, maps and pointers in the value:
// do not modify them.
func (t LookupTable[K, V]) Find(key K) (value V, ok bool) {
	if t.byEncoding == nil {
		value, ok = t.byKey[key]
	} else if encoded, err := t.encode(key); err == nil { // no table has a key that cannot be encoded
		value, ok = t.byEncoding[encoded]
	}
	return value, ok
}

func (t LookupTable[K, V]) encode(key K) (string, error) {
	encoded, err := t.keys.Append(make([]byte, 0, 32), unsafe.Pointer(&key))
	return unsafe.String(unsafe.SliceData(encoded), len(encoded)), err
}

func loadLookupTable[K comparable, V any](ctx context.Context, from Table[K, V]) (t LookupTable[K, V], err error) {
	t.keys = codec.ForKey[K]().Untyped
	if t.keys.EqualsLikeGo() {
		t.byKey, err = loadRows(ctx, from, true, func(key K) (K, error) { return key, nil })
		return t, err
	}
	if err := t.keys.CheckMatching(); err != nil {
		return t, sdk.Permanent(err)
	}
	t.byEncoding, err = loadRows(ctx, from, true, t.encode)
	return t, err
}

// Lookup reads a small table into a map, as a step after a map-reduce may do. For a broadcast join,
// use [SharedLookup] instead: with [PreparedParam], every task would load its own copy.
//
// It is an error if a key has several rows, or if K has a pointer or a time, which a Go map would
// compare by address or by zone.
func Lookup[K comparable, V any](ctx context.Context, t Table[K, V]) (map[K]V, error) {
	if err := fieldloss.CheckMapKey(reflect.TypeFor[K]()); err != nil {
		return nil, sdk.Permanent(err)
	}
	return loadRows(ctx, t, false, func(key K) (K, error) { return key, nil })
}

const maxLookupBytes = 1 << 30

func lookupLimit() int64 { return min(maxLookupBytes, debug.SetMemoryLimit(-1)/3) }

// loadRows reads a table into a map, under the keys that index returns. For a join, it leaves out the
// rows with null keys, so that nothing matches them.
func loadRows[K, I comparable, V any](
	ctx context.Context, t Table[K, V], forJoin bool, index func(K) (I, error),
) (map[I]V, error) {
	size := max(t.Bytes, t.Counters.BytesWritten) + t.Rows*int64(unsafe.Sizeof(Row[I, V]{}))
	if size > lookupLimit() {
		err := fmt.Errorf("the table needs %d MiB of memory, too much for a lookup: use data.Join", size>>20)
		return nil, sdk.Permanent(err)
	}
	all := make(map[I]V, min(max(t.Rows, 0), 1<<20))
	isNull := fieldloss.NullTest(reflect.TypeFor[K]())
	for row, err := range t.All(ctx) {
		if err != nil {
			return nil, err
		}
		if forJoin && isNull != nil && isNull(reflect.ValueOf(row.Key)) {
			continue
		}
		key, err := index(row.Key)
		if err != nil {
			return nil, err
		}
		before := len(all)
		all[key] = row.Value
		if len(all) == before {
			err := fmt.Errorf("the table has several rows with the %s: use data.Join", describeKey(row.Key))
			return nil, sdk.Permanent(err)
		}
	}
	return all, nil
}

// The hashes have their own cache, because a new entry evicts the idle ones of other jobs.
var sharedParams, tableHashes valuecache.Cache

// contentOf returns a text that is equal for the JSON of two tables with the same types and rows.
// Each run of a backfill computes its own copy of a lookup table, so the location would not do.
func contentOf(ctx context.Context, table []byte) (string, error) {
	var t Stored
	if json.Unmarshal(table, &t) != nil || t.Bytes > lookupLimit() { // loading it reports that
		return string(table), nil
	}
	hash, err := tableHashes.Get(ctx, sdk.Info(ctx).Job, string(table), func() (any, error) {
		sum := sha256.New()
		to := bufio.NewWriter(sum)
		fmt.Fprintf(to, "%q %q ", t.KeyType, t.ValueType)
		err := t.writeRecords(ctx, to)
		_ = to.Flush() // a hash has no errors
		return string(sum.Sum(nil)), err
	})
	if err != nil {
		return "", t.unreadable(err)
	}
	return hash.(string), nil
}

// share makes the tasks of a worker use one prepared value for all equal tables.
//
//go:noinline
func (p *param) share() {
	type identity struct {
		worker  *sdk.Client
		param   *param
		content string
	}
	type prepared struct {
		value   any
		notices Counters // every task reports them, since the one that has loaded the value may fail
	}
	prepare := p.prepare
	p.prepare = func(ctx context.Context, doc []byte) (any, error) {
		content, err := contentOf(ctx, doc)
		if err != nil {
			return nil, err
		}
		key := identity{worker: sdk.ClientOf(ctx), param: p, content: content}
		found, err := sharedParams.Get(ctx, sdk.Info(ctx).Job, key, func() (any, error) {
			own := fieldloss.Collect(ctx)
			value, err := prepare(own, doc)
			return prepared{value, fieldloss.In(own).Counters()}, err
		})
		if err != nil {
			return nil, err
		}
		fieldloss.In(ctx).Merge(found.(prepared).notices)
		return found.(prepared).value, nil
	}
}
