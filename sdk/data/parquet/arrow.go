package parquet

import (
	"encoding/base64"
	"encoding/binary"
	"time"
)

// arrowDurations returns, for each leaf of a serialized Arrow schema, its unit if it is a duration.
// Parquet has no such type, so pandas, Polars and pyarrow write plain integers and record the unit
// only there. It returns nil for a schema that it cannot parse.
func arrowDurations(encoded string) (units []time.Duration) {
	defer func() {
		if recover() != nil { // an offset outside the message
			units = nil
		}
	}()
	message, err := base64.StdEncoding.DecodeString(encoded)
	if err != nil {
		return nil
	}
	b := flatBuffer(message)
	if b.int32(0) == -1 { // the continuation marker precedes the length since Arrow 0.15
		b = b[4:]
	}
	b = b[4:]
	// Field numbers and the type code are those of Arrow's Message.fbs and Schema.fbs.
	const header, fields, typeCode, typeTable, children, duration = 2, 1, 2, 3, 5, 18
	// Limit the fields visited: offsets may share tables, so a small message could describe a huge
	// tree.
	budget := len(b)
	var visit func(vector int)
	visit = func(vector int) {
		for i := range b.int32(vector) {
			budget--
			if budget < 0 {
				panic("too many fields")
			}
			field := b.follow(vector + 4 + 4*i)
			if at := b.slot(field, children); at != 0 && b.int32(b.follow(at)) > 0 {
				visit(b.follow(at))
				continue
			}
			var unit time.Duration
			if at := b.slot(field, typeCode); at != 0 && b[at] == duration {
				unit = time.Millisecond // the default, which is not stored
				if at := b.slot(b.follow(b.slot(field, typeTable)), 0); at != 0 {
					unit = []time.Duration{time.Second, time.Millisecond, time.Microsecond, 1}[b[at]]
				}
			}
			units = append(units, unit)
		}
	}
	visit(b.follow(b.slot(b.follow(b.slot(b.follow(0), header)), fields)))
	return units
}

// flatBuffer reads the FlatBuffers encoding. Its methods take and return offsets.
type flatBuffer []byte

func (b flatBuffer) int32(at int) int  { return int(int32(binary.LittleEndian.Uint32(b[at:]))) }
func (b flatBuffer) uint16(at int) int { return int(binary.LittleEndian.Uint16(b[at:])) }
func (b flatBuffer) follow(at int) int { return at + int(binary.LittleEndian.Uint32(b[at:])) }

// slot returns the offset of a table's field, or 0 if it is absent.
func (b flatBuffer) slot(table, field int) int {
	vtable, at := table-b.int32(table), 4+2*field
	if at >= b.uint16(vtable) || b.uint16(vtable+at) == 0 {
		return 0
	}
	return table + b.uint16(vtable+at)
}
