package sdk

import (
	"encoding/json"
	"errors"
	"strings"
	"testing"

	"github.com/fanfold/fanfold/dag/fuzz"
)

// FuzzUnseal: a document with encrypted values in it is refused by ErrSealed, or stays JSON.
func FuzzUnseal(f *testing.F) {
	c := testCodec(f, "1", "1")
	one, err := c.seal([]byte(`{"a":[1,"x"]}`))
	if err != nil {
		f.Fatal(err)
	}
	sealed := string(one)
	seeds := fuzz.Texts(sealed, `[null,[`+sealed+`],{"value":`+sealed+`,"b":{}}]`, strings.TrimSuffix(sealed, "}")+`,"$at":"/a/1"}`)
	fuzz.Batch{Seeds: seeds}.Fuzz(f, func(t *testing.T, doc []byte) {
		plain, err := c.unseal(doc)
		if !errors.Is(err, ErrSealed) && (err != nil || json.Valid(doc) && !json.Valid(plain)) {
			t.Fatalf("%q, %v", plain, err)
		}
	})
}
