package data

import (
	"cmp"
	"fmt"

	"github.com/fanfold/fanfold/sdk"
	"github.com/fanfold/fanfold/sdk/data/internal/codec"
	"github.com/fanfold/fanfold/sdk/data/internal/spill"
)

// A deploy may change the types of a job between its tasks.

func (t *Stored) types() codec.RowTypes {
	return codec.RowTypes{KeyType: t.KeyType, ValueType: t.ValueType}
}

// runAdapter returns the adapter of a reduce task. stored has the types of the runs by file name.
// Keys are not converted, because their bytes have chosen their partitions.
func (p *program) runAdapter(stored map[string]codec.RowTypes) codec.Adapter {
	keys := p.runKeys()
	return func(c *spill.Cursor) {
		types := stored[c.Part.Name]
		switch {
		case p.stream != nil:
		case types.KeyType != "" && !codec.ReadsAs(types.KeyType, keys.TypeName()):
			c.Invalid = errRedeployed("keys", types.KeyType, keys.TypeName())
		default:
			codec.AdapterOf(keys, p.values, types)(c)
		}
	}
}

func errRedeployed(what, stored, wanted string) error {
	return sdk.Permanent(fmt.Errorf("finished tasks have written %s of another type, %s instead of %s: "+
		"submit the job again, because a retry keeps their files",
		what, codec.ShownType(stored), codec.ShownType(wanted)))
}

// tableTypes returns the types of a table's parts, which a deploy may have changed since they were
// written. Parts with schemas may differ, but a table has room for the name of only one short form.
func (p *program) tableTypes(made []reduceOutput) (codec.RowTypes, error) {
	own := codec.TypesOf(p.keys, p.results)
	if p.stream != nil {
		return codec.RowTypes{KeyType: own.KeyType, ValueType: codec.LineType}, nil
	}
	var found codec.RowTypes
	for _, r := range made {
		var keyErr, valueErr error
		if sum(r.Part.Rows) > 0 {
			found.KeyType, keyErr = commonType("keys", found.KeyType, r.KeyType)
		}
		if sum(r.Part.Rows) > 0 && r.Part.Values == "" {
			found.ValueType, valueErr = commonType("values", found.ValueType, r.ValueType)
		}
		if err := cmp.Or(keyErr, valueErr); err != nil {
			return own, err
		}
	}
	return codec.RowTypes{
		KeyType:   cmp.Or(found.KeyType, own.KeyType),
		ValueType: cmp.Or(found.ValueType, own.ValueType),
	}, nil
}

// commonType returns the name that describes the bytes of both types, of which either may be
// unknown.
func commonType(what, a, b string) (string, error) {
	switch {
	case a == "", codec.ReadsAs(a, b):
		return b, nil
	case b == "", codec.ReadsAs(b, a):
		return a, nil
	}
	return "", errRedeployed(what, a, b)
}
