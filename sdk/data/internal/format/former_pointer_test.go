package format

import (
	"reflect"
	"slices"
	"testing"
)

func TestChoose_ReportsTheWholeColumnOfAStructThatIsEmbeddedByValue(t *testing.T) {
	type Contact struct {
		Email string `json:"email,omitempty"`
	}
	record := reflect.TypeFor[struct {
		ID int
		Contact
	}]()
	for _, c := range []struct {
		columns []string
		unused  int
	}{
		{columns: []string{"ID", "Contact"}, unused: 1},
		{columns: []string{"ID", "Contact", "email"}},
		{columns: []string{"ID"}},
	} {
		has := func(f Field) bool { return slices.Contains(c.columns, f.Name) }
		if _, unused := (Header{Fills: has, HasWhole: has}).Choose(record, Fields(record)); len(unused) != c.unused {
			t.Errorf("of the columns %v, %d are reported, want %d", c.columns, len(unused), c.unused)
		}
	}
}
