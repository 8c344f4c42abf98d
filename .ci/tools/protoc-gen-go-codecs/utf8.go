package main

import (
	"github.com/planetscale/vtprotobuf/generator"
	"google.golang.org/protobuf/compiler/protogen"
	"google.golang.org/protobuf/reflect/protoreflect"
)

// utf8 generates a ValidUTF8 method for each message. The protobuf library rejects strings that are
// not UTF-8, but vtproto's codecs do not check them, so their callers use this method.
type utf8 struct{ *generator.GeneratedFile }

func init() {
	generator.RegisterFeature("utf8", func(g *generator.GeneratedFile) generator.FeatureGenerator { return utf8{g} })
}

func (g utf8) GenerateFile(f *protogen.File) bool {
	for _, m := range f.Messages {
		g.message(m)
	}
	return len(f.Messages) > 0
}

func (g utf8) message(m *protogen.Message) {
	if m.Desc.IsMapEntry() {
		return
	}
	g.P("// ValidUTF8 reports whether all strings in the message are UTF-8.")
	g.P("func (m *", m.GoIdent, ") ValidUTF8() bool {")
	for _, f := range m.Fields {
		g.field(f)
	}
	g.P("return true")
	g.P("}")
	for _, inner := range m.Messages {
		g.message(inner)
	}
}

// field generates the check of a field that contains strings. It uses the getter, which accepts a
// nil message.
func (g utf8) field(f *protogen.Field) {
	get := "m.Get" + f.GoName + "()"
	switch {
	case f.Desc.IsMap():
		key, value := f.Message.Fields[0], f.Message.Fields[1]
		if hasStrings(f.Desc) {
			g.P("for k, v := range ", get, " {")
			g.P("_, _ = k, v")
			g.check(key, "k")
			g.check(value, "v")
			g.P("}")
		}
	case f.Desc.IsList():
		if hasStrings(f.Desc) {
			g.P("for _, v := range ", get, " {")
			g.check(f, "v")
			g.P("}")
		}
	default:
		g.check(f, get)
	}
}

func (g utf8) check(f *protogen.Field, value string) {
	if !hasStrings(f.Desc) {
		return
	}
	valid := value + ".ValidUTF8()"
	if f.Desc.Kind() == protoreflect.StringKind {
		valid = g.Ident("unicode/utf8", "ValidString") + "(" + value + ")"
	}
	g.P("if !", valid, " {")
	g.P("return false")
	g.P("}")
}

// hasStrings reports whether a field is a string, or a message that contains one at any depth.
func hasStrings(f protoreflect.FieldDescriptor) bool {
	m := f.Message()
	if m == nil {
		return f.Kind() == protoreflect.StringKind
	}
	for i := range m.Fields().Len() {
		if hasStrings(m.Fields().Get(i)) {
			return true
		}
	}
	return false
}
