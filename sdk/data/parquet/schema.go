package parquet

import (
	"strings"
	"time"

	"github.com/parquet-go/parquet-go"
	"github.com/parquet-go/parquet-go/deprecated"
	meta "github.com/parquet-go/parquet-go/format"
)

// kind is a column's logical type. Its value is the name in error messages.
type kind string

const (
	kindBool      kind = "boolean"
	kindInt       kind = "integer"
	kindUint      kind = "unsigned integer"
	kindFloat     kind = "floating-point number"
	kindDecimal   kind = "decimal"
	kindString    kind = "string"
	kindJSON      kind = "JSON"
	kindBinary    kind = "binary"
	kindUUID      kind = "UUID"
	kindDate      kind = "date"
	kindTimestamp kind = "timestamp"
	kindTime      kind = "time of day"
	kindDuration  kind = "duration"
	kindInterval  kind = "interval"
	kindNull      kind = "null"
	kindStruct    kind = "struct"
	kindList      kind = "list"
	kindMap       kind = "map"
	kindVariant   kind = "variant"
	kindInvalid   kind = "invalid annotation"
)

// node is a column or group of a file, with all legacy layouts of lists and maps normalized. A
// list has one child, its element. A map is a list whose element has a key and a value.
type node struct {
	name, path string
	kind       kind
	optional   bool
	def        byte // definition level at which it is not null; a list has elements at def+1
	rep        byte // number of lists around it
	children   []*node

	// column is the index of a leaf's column. It and the following fields are set only for leaves.
	column   int
	physical meta.Type
	width    int // in bytes; 0 for byte arrays of any length
	scale    int
	unit     time.Duration
}

// element is an entry of the footer's schema, which is flattened depth first.
type element struct {
	*meta.SchemaElement
	children []*element
}

func (e *element) repeated() bool { return e.RepetitionType.V == meta.Repeated }

func (e *element) is(converted deprecated.ConvertedType) bool {
	return e.ConvertedType.Valid && e.ConvertedType.V == converted
}

func unflatten(flat []meta.SchemaElement) (*element, []meta.SchemaElement) {
	e, rest := &element{SchemaElement: &flat[0]}, flat[1:]
	for i := int32(0); !e.Type.Valid && i < e.NumChildren.V; i++ {
		var child *element
		child, rest = unflatten(rest)
		e.children = append(e.children, child)
	}
	return e, rest
}

type schemaBuilder struct{ leaves []*node }

func schemaOf(f *parquet.File) *node {
	var b schemaBuilder
	top, _ := unflatten(f.Metadata().Schema)
	root := b.group(top, node{})
	if encoded, ok := f.Lookup("ARROW:schema"); ok {
		if units := arrowDurations(encoded); len(units) == len(b.leaves) {
			for i, leaf := range b.leaves {
				if units[i] != 0 && leaf.kind == kindInt {
					leaf.kind, leaf.unit = kindDuration, units[i]
				}
			}
		}
	}
	return root
}

// elementOf returns a node with the path and levels of a list's elements.
func elementOf(list node) node { return node{path: list.path, def: list.def + 1, rep: list.rep + 1} }

// field builds the node for e. n supplies only its name, path and levels.
func (b *schemaBuilder) field(e *element, n node) *node {
	switch {
	case e.repeated(): // without an annotation, a list that cannot be null
		n.kind, n.children = kindList, []*node{b.value(e, elementOf(n))}
		return &n
	case e.RepetitionType.V == meta.Optional:
		n.optional = true
		n.def++
	}
	return b.value(e, n)
}

// value is like field, but ignores e's own repetition. It follows the backward-compatibility rules
// of the Parquet specification.
func (b *schemaBuilder) value(e *element, n node) *node {
	if e.Type.Valid {
		n.column, n.physical = len(b.leaves), e.Type.V
		n.classify(e)
		b.leaves = append(b.leaves, &n)
		return &n
	}
	_, isList := e.LogicalType.Value.(*meta.ListType)
	_, isMap := e.LogicalType.Value.(*meta.MapType)
	isMap = isMap || e.is(deprecated.Map) || e.is(deprecated.MapKeyValue)
	if (!isList && !isMap && !e.is(deprecated.List)) || len(e.children) != 1 || !e.children[0].repeated() {
		return b.group(e, n)
	}
	inner := e.children[0]
	wrapper := len(inner.children) == 1 && !inner.children[0].repeated() &&
		inner.Name != "array" && inner.Name != e.Name+"_tuple"
	switch {
	case isMap && len(inner.children) == 2:
		n.kind, n.children = kindMap, []*node{b.group(inner, elementOf(n))}
	case wrapper: // also a map without values
		n.kind, n.children = kindList, []*node{b.field(inner.children[0], elementOf(n))}
	default:
		n.kind, n.children = kindList, []*node{b.value(inner, elementOf(n))}
	}
	return &n
}

func (b *schemaBuilder) group(e *element, n node) *node {
	n.kind = kindStruct
	if _, ok := e.LogicalType.Value.(*meta.VariantType); ok {
		n.kind = kindVariant
	}
	for _, child := range e.children {
		path := strings.TrimPrefix(n.path+"."+child.Name, ".")
		n.children = append(n.children, b.field(child, node{name: child.Name, path: path, def: n.def, rep: n.rep}))
	}
	return &n
}

// plainKinds are the types of columns without an annotation, or with one that is not known.
var plainKinds = map[meta.Type]struct {
	kind  kind
	width int
}{
	meta.Boolean: {kindBool, 0}, meta.Int32: {kindInt, 4}, meta.Int64: {kindInt, 8},
	meta.Int96: {kindTimestamp, 12}, meta.Float: {kindFloat, 4}, meta.Double: {kindFloat, 8},
	meta.ByteArray: {kindBinary, 0}, meta.FixedLenByteArray: {kindBinary, 0},
}

// legacyTypes translates the annotations of older writers.
var legacyTypes = map[deprecated.ConvertedType]meta.LogicalTypeValue{
	deprecated.UTF8: &meta.StringType{}, deprecated.Enum: &meta.EnumType{},
	deprecated.Json: &meta.JsonType{}, deprecated.Date: &meta.DateType{},
	deprecated.Uint8: &meta.IntType{}, deprecated.Uint16: &meta.IntType{},
	deprecated.Uint32: &meta.IntType{}, deprecated.Uint64: &meta.IntType{},
	deprecated.TimeMillis:      &meta.TimeType{Unit: parquet.Millisecond.TimeUnit()},
	deprecated.TimeMicros:      &meta.TimeType{Unit: parquet.Microsecond.TimeUnit()},
	deprecated.TimestampMillis: &meta.TimestampType{Unit: parquet.Millisecond.TimeUnit()},
	deprecated.TimestampMicros: &meta.TimestampType{Unit: parquet.Microsecond.TimeUnit()},
}

// classify sets the kind of a leaf.
func (n *node) classify(e *element) {
	n.kind, n.width = plainKinds[n.physical].kind, plainKinds[n.physical].width
	if n.physical == meta.FixedLenByteArray {
		n.width = int(e.TypeLength.V)
	}
	integer, bytes := n.kind == kindInt, n.kind == kindBinary
	annotate := func(k kind, valid bool) {
		n.kind = k
		if !valid {
			n.kind = kindInvalid
		}
	}
	logical := e.LogicalType.Value
	switch {
	case e.is(deprecated.Interval):
		annotate(kindInterval, bytes && n.width == 12)
		return
	case logical == nil && e.is(deprecated.Decimal):
		logical = &meta.DecimalType{Scale: e.Scale.V}
	case logical == nil && e.ConvertedType.Valid:
		logical = legacyTypes[e.ConvertedType.V]
	}
	switch t := logical.(type) {
	case *meta.StringType, *meta.EnumType:
		annotate(kindString, bytes)
	case *meta.JsonType:
		annotate(kindJSON, bytes)
	case *meta.UUIDType:
		annotate(kindUUID, bytes && n.width == 16)
	case *meta.Float16Type:
		annotate(kindFloat, bytes && n.width == 2)
	case *meta.NullType:
		n.kind = kindNull
	case *meta.DateType:
		annotate(kindDate, integer && n.width == 4)
	case *meta.IntType:
		if !t.IsSigned {
			annotate(kindUint, integer)
		}
	case *meta.DecimalType:
		n.scale = int(t.Scale)
		annotate(kindDecimal, (integer || bytes) && 0 <= n.scale && n.scale <= maxDecimalDigits)
	case *meta.TimeType:
		annotate(kindTime, integer && t.Unit.Value != nil)
		if n.kind == kindTime {
			n.unit = t.Unit.Value.Duration()
		}
	case *meta.TimestampType:
		if n.physical == meta.Int96 {
			break
		}
		annotate(kindTimestamp, integer && t.Unit.Value != nil)
		if n.kind == kindTimestamp {
			n.unit = t.Unit.Value.Duration()
		}
	}
}

func (n *node) nested() bool {
	return n.kind == kindStruct || n.kind == kindList || n.kind == kindMap || n.kind == kindVariant
}
