package data

import (
	"context"
	"errors"
	"fmt"
)

// tableRows reads one bucket of a table as the input of another MapReduce.
type tableRows struct {
	from *merger
	row  *cursor
	set  func(v any, key, value []byte) error
}

func openRows(ctx context.Context, p *piece) (*tableRows, error) {
	store, err := openStore(p.Path)
	if err != nil {
		return nil, err
	}
	c, err := openBucket(ctx, store, p.Part, p.Bucket)
	if err != nil {
		return nil, cannotRead(ctx, err)
	}
	return &tableRows{from: newMerger([]*cursor{c})}, nil
}

func (r *tableRows) Next() (bool, error) {
	var err error
	if r.row == nil {
		err = r.from.nextBucket()
	} else {
		err = r.from.next()
	}
	r.row = r.from.first()
	return err == nil && r.row != nil, err
}

func (r *tableRows) Read(v any) error {
	if r.set == nil {
		row, ok := v.(interface {
			reader() (func(v any, key, value []byte) error, adapter)
		})
		if !ok {
			return fmt.Errorf("%w: they go into a data.Row, not into %T", errDecode, v)
		}
		// The first row was read before its type was known.
		var adapt adapter
		r.set, adapt = row.reader()
		if adapt(r.row); r.row.invalid == nil && r.row.convert != nil {
			r.row.invalid = r.row.convertRecord()
		}
		if r.row.invalid != nil {
			return fmt.Errorf("%w: %w", errDecode, r.row.invalid)
		}
	}
	if err := r.set(v, r.row.key, r.row.value); err != nil {
		return fmt.Errorf("%w: %w", errDecode, err)
	}
	return nil
}

// errDecode marks a row that does not fit its Go type. Retrying cannot help.
var errDecode = errors.New("cannot decode the rows of the table")

func (r *Row[K, V]) reader() (func(v any, key, value []byte) error, adapter) {
	keys, values := keyCodec[K](), valueCodec[V]()
	return func(v any, key, value []byte) error {
		row := v.(*Row[K, V])
		if err := keys.read(key, &row.Key); err != nil {
			return err
		}
		return values.read(value, &row.Value)
	}, adapterOf(keys.untyped, values.untyped)
}

func (r *tableRows) Close() error { return r.from.close() }
