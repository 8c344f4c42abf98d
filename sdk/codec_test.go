package sdk

import (
	"bytes"
	"encoding/json"
	"errors"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"pgregory.net/rapid"

	"github.com/fanfold/fanfold/jepsen-lite/testrun"
)

func testCodec(t testing.TB, active string, ids ...string) *Client {
	t.Helper()
	keys := map[string][]byte{}
	for _, id := range ids {
		keys[id] = bytes.Repeat([]byte(id[:1]), 32)
	}
	codec, err := NewAESGCM(active, keys)
	if err != nil {
		t.Fatal(err)
	}
	return &Client{cfg: ClientConfig{Codec: codec}}
}

// anyDoc draws a JSON document, some of which look like encoded values.
func anyDoc(t *rapid.T, depth int) any {
	kinds := 7
	if depth == 0 {
		kinds = 4
	}
	switch rapid.IntRange(0, kinds).Draw(t, "kind") {
	case 0:
		return nil
	case 1:
		return rapid.Bool().Draw(t, "bool")
	case 2:
		return rapid.Int32().Draw(t, "number")
	case 3, 4:
		return rapid.String().Draw(t, "string")
	case 5:
		return map[string]any{"$encoded": anyDoc(t, depth-1), "data": anyDoc(t, depth-1)}
	case 6:
		m := map[string]any{}
		for range rapid.IntRange(0, 3).Draw(t, "members") {
			m[rapid.String().Draw(t, "name")] = anyDoc(t, depth-1)
		}
		return m
	}
	list := []any{}
	for range rapid.IntRange(0, 4).Draw(t, "items") {
		list = append(list, anyDoc(t, depth-1))
	}
	return list
}

// Documents survive a round trip, alone and inside the values that the engine builds. A list keeps
// its length at every depth.
func TestCodec_EveryDocumentComesBack(t *testing.T) {
	testrun.Check(t, func(t *rapid.T) {
		c := testCodec(&testing.T{}, "1", "1")
		doc, err := json.Marshal(anyDoc(t, 3))
		if err != nil {
			t.Fatal(err)
		}
		if isEncoded(doc) {
			t.Skip("it looks like an encoded value and is left alone")
		}
		sealed, err := c.seal(doc)
		if err != nil {
			t.Fatal(err)
		}
		again, err := c.seal(doc)
		if err != nil || !bytes.Equal(sealed, again) {
			t.Fatalf("%s was encoded as %s and as %s", doc, sealed, again)
		}
		sameShape(t, doc, sealed)
		for _, around := range [][2]string{{"", ""}, {`{"a":`, `,"b":1}`}, {`[1,{"value":`, `},{"error":{"message":"x"}}]`}} {
			want := around[0] + string(doc) + around[1]
			got, err := c.unseal([]byte(around[0] + string(sealed) + around[1]))
			if err != nil || string(got) != want {
				t.Fatalf("%s came back as %s, %v", want, got, err)
			}
		}
	})
}

func sameShape(t *rapid.T, plain, sealed []byte) {
	if plain[0] != '[' {
		if string(plain) != "null" && !isEncoded(sealed) {
			t.Fatalf("%s is stored as %s", plain, sealed)
		}
		return
	}
	var a, b []json.RawMessage
	if json.Unmarshal(plain, &a) != nil || json.Unmarshal(sealed, &b) != nil || len(a) != len(b) {
		t.Fatalf("the list %s is stored as %s", plain, sealed)
	}
	for i := range a {
		if string(a[i]) != "null" {
			sameShape(t, a[i], b[i])
		}
	}
}

// TestAESGCM_EqualItemsOfAListLookDifferent, and equal documents the same.
func TestAESGCM_EqualItemsOfAListLookDifferent(t *testing.T) {
	c := testCodec(t, "1", "1")
	list, err := c.seal([]byte(`[true,true,[true]]`))
	if err != nil {
		t.Fatal(err)
	}
	parts := strings.Split(string(list), `"data":"`)
	seen := map[string]bool{}
	for _, p := range parts[1:] {
		seen[p[:20]] = true
	}
	if len(parts) != 4 || len(seen) != 3 {
		t.Errorf("stored as %s", list)
	}
}

// TestAESGCM_ChangesAreFound: a value, its key's id or its nonce that was changed does not decode.
func TestAESGCM_ChangesAreFound(t *testing.T) {
	c := testCodec(t, "1", "1", "1copy")
	good, err := c.cfg.Codec.Encode([]byte(`{"amount":10}`), nil)
	if err != nil {
		t.Fatal(err)
	}
	for i := range good.Data {
		bad := good
		bad.Data = bytes.Clone(good.Data)
		bad.Data[i] ^= 1
		if _, err := c.cfg.Codec.Decode(bad); err == nil {
			t.Errorf("a flipped bit in byte %d was not found", i)
		}
	}
	renamed := good
	renamed.Key = "1copy" // the same secret under another id
	for name, bad := range map[string]Encoded{
		"another key id": renamed, "cut short": {Codec: good.Codec, Key: good.Key, Data: good.Data[:5]},
		"unknown key": {Codec: good.Codec, Key: "9", Data: good.Data}, "another codec": {Codec: "rot13", Key: good.Key, Data: good.Data},
	} {
		if _, err := c.cfg.Codec.Decode(bad); err == nil {
			t.Errorf("%s was accepted", name)
		}
	}
}

func TestNewAESGCM_MistakesAreReportedTogether(t *testing.T) {
	_, err := NewAESGCM("none", map[string][]byte{"short": []byte("x"), "a/b": bytes.Repeat([]byte("k"), 32)})
	for _, want := range []string{`"short": the key must have`, `"a/b": the ID must have`, `active key "none"`} {
		if err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%v does not say %s", err, want)
		}
	}
}

func TestUnseal_WithoutACodecSaysSo(t *testing.T) {
	sealed, err := testCodec(t, "1", "1").seal([]byte(`[1]`))
	if err != nil {
		t.Fatal(err)
	}
	plain := &Client{}
	if _, err := plain.unseal(sealed); !errors.Is(err, ErrSealed) || !strings.Contains(err.Error(), "ClientConfig.Codec") {
		t.Errorf("%v", err)
	}
	if doc, err := plain.unsealRaw(sealed); err != nil || !bytes.Equal(doc, sealed) {
		t.Errorf("%s, %v", doc, err)
	}
}

func TestDecoder_TellsThePagesThatItIsFor(t *testing.T) {
	codec, err := NewAESGCM("k", map[string][]byte{"k": bytes.Repeat([]byte{7}, 32)})
	if err != nil {
		t.Fatal(err)
	}
	stored, err := (&Client{cfg: ClientConfig{Codec: codec}}).seal([]byte(`{"card":"4711"}`))
	if err != nil {
		t.Fatal(err)
	}
	decoder := NewDecoder(codec, "http://pages:7400")
	for name, c := range map[string]struct {
		method, origin, body string
		status               int
		answer               string
	}{
		"a value":         {http.MethodPost, "http://pages:7400", string(stored), http.StatusOK, `{"card":"4711"}`},
		"within others":   {http.MethodPost, "http://pages:7400", `{"a":[1,` + string(stored) + `]}`, http.StatusOK, `{"a":[1,{"card":"4711"}]}`},
		"another website": {http.MethodPost, "http://elsewhere", string(stored), http.StatusForbidden, "http://elsewhere"},
		"asked before":    {http.MethodOptions, "http://pages:7400", "", http.StatusNoContent, ""},
		"a wrong key":     {http.MethodPost, "", `{"$encoded":"aes-gcm","key":"x","data":"AAAA"}`, http.StatusUnprocessableEntity, ""},
		"no value":        {http.MethodPost, "", "{", http.StatusUnprocessableEntity, "not a JSON document"},
		"too much":        {http.MethodPost, "", strings.Repeat("1", decodeMax+1), http.StatusBadRequest, "too large"},
		"a link":          {http.MethodGet, "", "", http.StatusMethodNotAllowed, "POST"},
	} {
		r := httptest.NewRequest(c.method, "/", strings.NewReader(c.body))
		if c.origin != "" {
			r.Header.Set("Origin", c.origin)
		}
		w := httptest.NewRecorder()
		decoder.ServeHTTP(w, r)
		if w.Code != c.status || !strings.Contains(w.Body.String(), c.answer) {
			t.Errorf("%s: %d %s", name, w.Code, w.Body)
		}
		if allowed := w.Header().Get("Access-Control-Allow-Origin"); (allowed != "") != (c.origin == "http://pages:7400") {
			t.Errorf("%s: the browser lets %q read the answer", name, allowed)
		}
	}
}

// FuzzUnseal: a document with encrypted values in it is refused by ErrSealed, or stays JSON.
func FuzzUnseal(f *testing.F) {
	c := testCodec(f, "1", "1")
	one, err := c.seal([]byte(`{"a":[1,"x"]}`))
	if err != nil {
		f.Fatal(err)
	}
	sealed := string(one)
	seeds := testrun.FuzzSeeds(sealed, `[null,[`+sealed+`],{"value":`+sealed+`,"b":{}}]`, strings.TrimSuffix(sealed, "}")+`,"$at":"/a/1"}`)
	testrun.FuzzBatch{Seeds: seeds}.Fuzz(f, func(t *testing.T, doc []byte) {
		plain, err := c.unseal(doc)
		if !errors.Is(err, ErrSealed) && (err != nil || (json.Valid(doc) && !json.Valid(plain))) {
			t.Fatalf("%q, %v", plain, err)
		}
	})
}
