package jsontype

import (
	"encoding/json"
	"maps"
	"reflect"
	"slices"
	"strconv"
	"testing"
)

func TestEncode_SpellsInvalidUTF8AsGo126(t *testing.T) {
	type name string
	type value struct {
		Valid, Cut string
		Skipped    string `json:"-"`
		List       []any
		Map        map[name]*string
		hidden     *value
	}
	cut := "\"é"[:2]
	v := &value{Valid: "a\ufffd", Cut: "a\xc3", Skipped: "b\xff", List: []any{"b\ufffd", name("\ufffd<\xff"), nil}, Map: map[name]*string{"\xff": &cut, "\ufffd": nil}}
	v.hidden = v
	const want = `{"Valid":"a�","Cut":"a\ufffd","List":["b�","�\u003c\ufffd",null],"Map":{"�":null,"\ufffd":"\"\ufffd"}}`
	if got, err := Encode(v); string(got) != want {
		t.Errorf(" got %s (%v)\nwant %s", got, err, want)
	}
}

func TestMembers_FollowTheEncoderOfThisGoRelease(t *testing.T) {
	for _, tag := range []string{"price€", "größe", "नाम", "a b", "a'b", "'a'", `a\b`, ",embed", ",inline"} {
		typ := reflect.StructOf([]reflect.StructField{
			{Name: "F", Type: reflect.TypeFor[struct{ X int }](), Tag: reflect.StructTag("json:" + strconv.Quote(tag))},
		})
		v, back := reflect.New(typ), reflect.New(typ)
		v.Elem().Field(0).Field(0).SetInt(7)
		doc, _ := json.Marshal(v.Interface())
		var object map[string]any
		if err := json.Unmarshal(doc, &object); err != nil {
			t.Fatal(err)
		}
		if got, want := Members(typ)[0].Name, slices.Collect(maps.Keys(object))[0]; got != want {
			t.Errorf("the tag %s gives the name %s, want %s", tag, got, want)
		}
		if err := Unmarshal(doc, back.Interface()); err != nil || !back.Elem().Equal(v.Elem()) {
			t.Errorf("with the tag %s, %s decodes to %v (%v)", tag, doc, back.Elem(), err)
		}
	}
}

type appender int

func (appender) AppendText(b []byte) ([]byte, error) { return append(b, "text"...), nil }

func TestEncodesItself_FollowsTheEncoderOfThisGoRelease(t *testing.T) {
	doc, _ := json.Marshal(appender(1))
	if got := EncodesItself(reflect.TypeFor[appender]()); got != (string(doc) != "1") {
		t.Errorf("EncodesItself is %v for a type that is encoded as %s", got, doc)
	}
}
