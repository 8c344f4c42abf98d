package reqlimit

import (
	"bytes"
	"fmt"
	"unsafe"

	"connectrpc.com/connect"
	"github.com/tidwall/gjson"
	"google.golang.org/protobuf/encoding/protowire"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"
)

// These limit how often a field may occur in one request, counting every element of a list or map.
// They are above the limits that the handlers check, whose errors are more helpful.
const (
	maxOccurrences = 120_000
	maxReports     = 40_000  // each becomes a command and an acknowledgment
	maxNested      = 400_000 // for a list inside each element of a long list
)

// maxText limits a string that is in no list. Such strings are names and short notes, which errors
// and log entries may repeat. One in a list belongs to a job or a report, which is rejected or
// truncated without affecting the others.
const maxText = 1 << 20

// uncountedBytes is the size of a request that cannot reach a limit, because an occurrence takes at
// least two bytes.
const uncountedBytes = 2 * maxReports

// fieldLimits has the exceptions to maxOccurrences.
var fieldLimits = map[protoreflect.FullName]int{
	"fanfold.v1.WorkRequest.reports":   maxReports,
	"fanfold.v1.JobOptions.headers":    maxNested,
	"fanfold.v1.JobOptions.attributes": maxNested,
	"fanfold.v1.TaskLog.lines":         maxNested,
}

// FieldLimit returns how often a field may occur in one request.
func FieldLimit(f protoreflect.FieldDescriptor) int {
	if limit, ok := fieldLimits[f.FullName()]; ok {
		return limit
	}
	return maxOccurrences
}

// Codec is a Connect codec that can encode into a reused buffer.
type Codec interface {
	connect.Codec
	MarshalAppend([]byte, any) ([]byte, error)
}

// Proto wraps a codec of the protobuf wire format, to count the fields of a message before it is
// decoded.
func Proto(c Codec) Codec { return countingCodec{c, (*counter).countProto} }

// JSON is like Proto for a codec of protobuf's JSON format.
func JSON(c Codec) Codec { return countingCodec{c, (*counter).countJSON} }

type countingCodec struct {
	Codec
	count func(*counter, []byte) error
}

func (c countingCodec) Unmarshal(data []byte, message any) error {
	if len(data) <= uncountedBytes {
		return c.Codec.Unmarshal(data, message)
	}
	if m, ok := message.(proto.Message); ok {
		if err := c.count(&counter{message: m.ProtoReflect().Descriptor(), limit: maxOccurrences}, data); err != nil {
			return err
		}
	}
	return c.Codec.Unmarshal(data, message)
}

// A counter counts the occurrences of one field over a whole request. Counting each list separately
// would not do: lists multiply when they are nested, and a message that is repeated on the wire is
// merged.
type counter struct {
	field   protoreflect.FieldDescriptor   // nil for the request itself
	message protoreflect.MessageDescriptor // nil unless the field holds messages
	limit   int
	listed  bool // the field is a list or map, or is inside one
	seen    int
	inner   []*counter // by the index of a field of message; created on first use
}

// of returns the counter for a field of c's message.
func (c *counter) of(f protoreflect.FieldDescriptor) *counter {
	if c.inner == nil {
		c.inner = make([]*counter, c.message.Fields().Len())
	}
	if c.inner[f.Index()] == nil {
		inner := &counter{field: f, limit: FieldLimit(f), listed: c.listed || f.IsList() || f.IsMap()}
		if !f.IsList() && !f.IsMap() {
			inner.limit = max(inner.limit, c.limit) // it may occur once in each of c's messages
		}
		if !f.IsMap() {
			inner.message = f.Message()
		}
		c.inner[f.Index()] = inner
	}
	return c.inner[f.Index()]
}

// add counts a value whose encoding has the given size.
func (c *counter) add(size int) error {
	if size > maxText && !c.listed && c.field.Kind() == protoreflect.StringKind {
		return fmt.Errorf("the field %s is longer than %d bytes", c.field.Name(), maxText)
	}
	c.seen++
	if c.seen > c.limit {
		return fmt.Errorf("the request has more than %d values for the field %s: split it into several calls", c.limit, c.field.Name())
	}
	return nil
}

// countProto rejects malformed data itself. The generated decoders accept some of it, and would
// then decode what was not counted.
func (c *counter) countProto(data []byte) error {
	for len(data) > 0 {
		number, kind, n := protowire.ConsumeTag(data)
		if n < 0 {
			return protowire.ParseError(n)
		}
		size := protowire.ConsumeFieldValue(number, kind, data[n:])
		if size < 0 {
			return protowire.ParseError(size)
		}
		value := data[n : n+size]
		data = data[n+size:]
		f := c.message.Fields().ByNumber(number)
		if f == nil {
			continue
		}
		inner := c.of(f)
		err := inner.add(len(value))
		if err == nil && inner.message != nil && kind == protowire.BytesType {
			value, _ = protowire.ConsumeBytes(value)
			err = inner.countProto(value)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// countJSON leaves malformed data to the codec, which checks the syntax before it decodes anything.
func (c *counter) countJSON(data []byte) error {
	return c.countObject(ParseJSON(bytes.TrimPrefix(data, []byte("\xef\xbb\xbf"))))
}

func (c *counter) countObject(object gjson.Result) (err error) {
	if c.message == nil || !object.IsObject() {
		return nil
	}
	object.ForEach(func(key, value gjson.Result) bool {
		f := c.message.Fields().ByJSONName(key.Str)
		if f == nil {
			f = c.message.Fields().ByTextName(key.Str)
		}
		if f == nil {
			return false // the codec rejects it
		}
		inner := c.of(f)
		err = inner.add(len(value.Raw))
		switch {
		case err != nil:
		case f.IsList() && value.IsArray(), f.IsMap() && value.IsObject():
			err = inner.countElements(value)
		default:
			err = inner.countObject(value)
		}
		return err == nil
	})
	return err
}

// countElements counts a list or map whose field has been counted, as its first element.
func (c *counter) countElements(list gjson.Result) (err error) {
	first := true
	list.ForEach(func(_, element gjson.Result) bool {
		if !first {
			err = c.add(len(element.Raw))
		}
		first = false
		if err == nil {
			err = c.countObject(element)
		}
		return err == nil
	})
	return err
}

// ParseJSON is gjson.ParseBytes without a copy of data, which must not change while the result is
// in use.
func ParseJSON(data []byte) gjson.Result {
	return gjson.Parse(unsafe.String(unsafe.SliceData(data), len(data)))
}
