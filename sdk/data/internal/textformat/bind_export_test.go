package textformat

import (
	"reflect"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/fanfold/fanfold/sdk/data/internal/format"
)

type (
	Contact struct {
		Email string `json:",omitempty"`
	}
	Customer struct {
		ID   int
		Name string
	}
	Sale    struct{ ID, Amount int }
	Account struct{ *Contact }
)

// wantRow checks the first row of a file, or the text of its error.
func wantRow[T any](t *testing.T, content string, want T, failure ...string) {
	t.Helper()
	var got T
	c := &CSV{Record: reflect.TypeFor[T]()}
	if err := c.Open(memory{"a.csv", content}, format.Options{}, Range{To: int64(len(content))}); err != nil {
		t.Fatal(err)
	}
	if more, err := c.Next(); !more {
		t.Fatalf("%q has no row: %v", content, err)
	}
	err := c.Read(&got)
	if len(failure) > 0 {
		if err == nil || !strings.Contains(err.Error(), failure[0]) {
			t.Errorf("%q: got %v, want %q", content, err, failure[0])
		}
	} else if err != nil || !cmp.Equal(want, got) {
		t.Errorf("%q: %v\n%s", content, err, cmp.Diff(want, got))
	}
}

func TestCSV_ReadsTheColumnOfAnEmbeddedPointer(t *testing.T) {
	const email = `"{""Email"":""a""}"`
	account := Account{&Contact{"a"}}
	wantRow(t, "Contact\n"+email, account)
	wantRow(t, "key,Contact\n1,", Account{})
	wantRow(t, "key,Contact\n1,{}", Account{&Contact{}})
	wantRow(t, "key,Contact\n1,"+email, struct{ Account }{account})
	wantRow(t, "key,Account\n1,"+email, struct{ *Account }{&account})
	type order struct {
		Sale
		*Customer
	}
	const start = "ID,Amount,Customer\n1,2,"
	wantRow(t, start+`"{""ID"":3,""Name"":""b""}"`, order{Sale{1, 2}, &Customer{3, "b"}})
	wantRow(t, start+`"{""Name"":""b""}"`, order{}, "ID: the value is missing")
}

func TestCSV_KeepsToTheSeparateColumnsOfAnEmbeddedPointer(t *testing.T) {
	type lead struct {
		ID int
		*Contact
	}
	wantRow(t, "ID,Email,Contact\n1,a,Bob", lead{1, &Contact{"a"}})
	wantRow(t, "ID,Email,Contact\n1,a,{}", lead{}, "lead.Contact cannot be read")
	wantRow(t, "ID,contact\n1,{}", lead{ID: 1})
	wantRow(t, "ID,Contact\n1,Bob", lead{}, "column Contact")
	type named struct {
		Who string `json:"contact"`
		*Contact
	}
	wantRow(t, "ID,Contact\n1,Bob", named{Who: "Bob"})
}

func TestCSV_ReadsHiddenFieldsOnlyFromTheColumnsOfAnExport(t *testing.T) {
	type refund struct {
		Sale
		Amount int
	}
	wantRow(t, "key,ID,Amount,Amount\nk,1,2,42", refund{Sale{1, 2}, 42})
	wantRow(t, "Amount,Amount,ID\n42,2,1", refund{}, "column Amount more than once")
}
