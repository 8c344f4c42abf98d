package rowcodec

import "fmt"

// A key's field with the tag fanfold:"desc" is stored with all bits inverted. That reverses its
// order, because no encoding of a key is the start of another. Values ignore the tag.

// applyOrder wraps the descending fields of a valid key type.
func (n *Type) applyOrder() error {
	if n.elem != nil {
		return n.elem.applyOrder()
	}
	for i := range n.fields {
		f := &n.fields[i]
		if err := f.applyOrder(); err != nil {
			return err
		}
		switch tag := n.typ.Field(i).Tag.Get("fanfold"); {
		case tag == "", f.kind == kindDescending: // a struct may occur twice
		case tag == "desc":
			f.Type = &Type{kind: kindDescending, typ: f.typ, size: f.size, elem: f.Type}
		default:
			return fmt.Errorf(`field %s of %v has the tag fanfold:%q, but keys know only "desc"`, f.name, n.typ, tag)
		}
	}
	return nil
}

func invert(b []byte) {
	for i := range b {
		b[i] = ^b[i]
	}
}

// invert must be called before and after reading a descending field, whose end is not known in
// advance. It copies the bytes, which belong to the caller.
func (s *source) invert() {
	s.rest = append([]byte(nil), s.rest...)
	invert(s.rest)
}
