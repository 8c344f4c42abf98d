package wire_test

import (
	"bytes"
	"strings"
	"testing"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"
	"pgregory.net/rapid"

	"github.com/fanfold/fanfold/jepsen-lite/testrun"
	apiv1 "github.com/fanfold/fanfold/sdk/api/v1"
	"github.com/fanfold/fanfold/sdk/api/wire"
)

// messages are those with generated codecs, and one without.
var messages = []proto.Message{
	new(apiv1.SubmitJobsRequest), new(apiv1.SubmitJobsResponse), new(apiv1.AwaitJobsRequest), new(apiv1.AwaitJobsResponse),
	new(apiv1.WorkRequest), new(apiv1.WorkResponse), new(apiv1.GetJobRequest),
}

func TestCodec_WritesAndReadsWhatTheLibraryDoes(t *testing.T) {
	testrun.Check(t, func(t *rapid.T) {
		m := rapid.SampledFrom(messages).Draw(t, "kind").ProtoReflect().New().Interface()
		draw(t, m.ProtoReflect(), rapid.Bool().Draw(t, "with bad strings"))
		_, refused := proto.Marshal(m)
		data, err := wire.Codec{}.MarshalAppend([]byte("before"), m)
		if (err != nil) != (refused != nil) || (err != nil && err.Error() != refused.Error()) {
			t.Fatalf("error %v, and the library says %v", err, refused)
		}
		if err != nil {
			return
		}
		data, ok := bytes.CutPrefix(data, []byte("before"))
		back := m.ProtoReflect().New().Interface()
		if err := proto.Unmarshal(data, back); err != nil || !ok || !proto.Equal(back, m) {
			t.Fatalf("the library reads %v (error %v)\nwant %v", back, err, m)
		}
		draw(t, back.ProtoReflect(), false) // old contents, which Unmarshal must replace
		if err := (wire.Codec{}).Unmarshal(data, back); err != nil {
			t.Fatal(err)
		}
		clear(data) // Connect uses the buffer again
		if !proto.Equal(back, m) {
			t.Fatalf("read %v\nwant %v", back, m)
		}
	})
}

// draw fills some fields of a message at random. If bad is set, some strings are not UTF-8.
func draw(t *rapid.T, m protoreflect.Message, bad bool) {
	fields := m.Descriptor().Fields()
	for i := range fields.Len() {
		f := fields.Get(i)
		if rapid.IntRange(0, 2).Draw(t, "absent") == 0 {
			continue
		}
		switch n := rapid.IntRange(0, 2).Draw(t, "length"); {
		case f.IsMap():
			for range n {
				m.Mutable(f).Map().Set(scalar(t, f.MapKey(), bad).MapKey(), scalar(t, f.MapValue(), bad))
			}
		case f.IsList() && f.Message() != nil:
			for range n {
				draw(t, m.Mutable(f).List().AppendMutable().Message(), bad)
			}
		case f.IsList():
			for range n {
				m.Mutable(f).List().Append(scalar(t, f, bad))
			}
		case f.Message() != nil:
			draw(t, m.Mutable(f).Message(), bad)
		default:
			m.Set(f, scalar(t, f, bad))
		}
	}
}

func scalar(t *rapid.T, f protoreflect.FieldDescriptor, bad bool) protoreflect.Value {
	switch f.Kind() {
	case protoreflect.StringKind:
		s := rapid.StringN(0, 5, 10).Draw(t, "string")
		if bad && rapid.IntRange(0, 9).Draw(t, "bad") == 0 {
			s += "\xff"
		}
		return protoreflect.ValueOfString(s)
	case protoreflect.BytesKind:
		return protoreflect.ValueOfBytes(rapid.SliceOfN(rapid.Byte(), 0, 10).Draw(t, "bytes"))
	case protoreflect.BoolKind:
		return protoreflect.ValueOfBool(rapid.Bool().Draw(t, "bool"))
	case protoreflect.Int32Kind, protoreflect.Sint32Kind:
		return protoreflect.ValueOfInt32(rapid.Int32().Draw(t, "int32"))
	case protoreflect.Int64Kind:
		return protoreflect.ValueOfInt64(rapid.Int64().Draw(t, "int64"))
	case protoreflect.Uint64Kind:
		return protoreflect.ValueOfUint64(rapid.Uint64().Draw(t, "uint64"))
	case protoreflect.Uint32Kind:
		return protoreflect.ValueOfUint32(rapid.Uint32().Draw(t, "uint32"))
	case protoreflect.EnumKind:
		return protoreflect.ValueOfEnum(protoreflect.EnumNumber(rapid.Int32Range(0, 3).Draw(t, "enum")))
	}
	t.Fatalf("%s: no values for this kind of field", f.FullName())
	return protoreflect.Value{}
}

// The SDK recognizes this error by its text.
func TestCodec_BadStringsAreRefused(t *testing.T) {
	m := &apiv1.SubmitJobsRequest{Jobs: []*apiv1.Job{{Key: "plain"}}}
	data, err := wire.Codec{}.Marshal(m)
	if err != nil {
		t.Fatal(err)
	}
	data = bytes.Replace(data, []byte("plain"), []byte("pla\xffn"), 1)
	if err := (wire.Codec{}).Unmarshal(data, m); err == nil || !strings.Contains(err.Error(), "invalid UTF-8") {
		t.Errorf("read: %v", err)
	}
	m.Jobs = []*apiv1.Job{{Key: "pla\xffn"}}
	if _, err := (wire.Codec{}).Marshal(m); err == nil || !strings.Contains(err.Error(), "invalid UTF-8") {
		t.Errorf("written: %v", err)
	}
}

func TestCodec_OtherTypesAreRefused(t *testing.T) {
	if _, err := (wire.Codec{}).Marshal("text"); err == nil {
		t.Error("a string was written")
	}
	if err := (wire.Codec{}).Unmarshal(nil, new(string)); err == nil {
		t.Error("a string was read")
	}
}
