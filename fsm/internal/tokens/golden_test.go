package tokens

import (
	"testing"

	"github.com/fanfold/fanfold/fsm/internal/golden"
)

func TestGolden_Records(t *testing.T) {
	x := &Token{Name: "ci", Sum: [32]byte{1, 2, 3}, Role: Submit, CreatedMS: 300, ExpiresMS: 4}
	bounded := &Token{Name: "ci", Sum: [32]byte{1, 2, 3}, Role: Submit, CreatedMS: 300, ExpiresMS: 4,
		Namespaces: []string{"a", "b"}, Queues: []string{"mail"}}
	golden.Test(t, []golden.Record{
		{Name: "token", Encode: x.encode, Decode: func(b []byte) any { return decodeToken("ci", b) }, Want: x},
		{Name: "bounded", Encode: bounded.encode, Decode: func(b []byte) any { return decodeToken("ci", b) }, Want: bounded},
	})
}
