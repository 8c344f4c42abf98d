package dag

import (
	"encoding/json"
	"strconv"
	"strings"
	"testing"

	"github.com/fanfold/fanfold/jepsen-lite/testrun"
)

func TestPartitionOf(t *testing.T) {
	doc := `{"customer":{"id":"tenant-7","n":12345678901234567890,"f":1.50,"b":true,"z":null,"l":["x","y"]},"a/b":{"~":"odd"},"":"empty","nl":"a\nb"}`
	for pointer, want := range map[string]string{
		"/customer/id": "tenant-7", "/customer/n": "12345678901234567890", "/customer/f": "1.50", "/customer/b": "true",
		"/customer/z": "", "/customer/l": "", "/customer/l/1": "y", "/customer/l/2": "", "/customer/l/-": "", "/customer": "",
		"/a~1b/~0": "odd", "/": "empty", "/none": "", "/customer/id/deeper": "", "/nl": "a_b", "": "",
	} {
		if got := PartitionOf([]byte(doc), pointer); got != want {
			t.Errorf("%s leads to %q, want %q", pointer, got, want)
		}
	}
	if got := PartitionOf([]byte(`"whole"`), ""); got != "whole" {
		t.Errorf("the empty pointer is the whole document, not %q", got)
	}
	long := strings.Repeat("ü", 200)
	if got := PartitionOf([]byte(`"`+long+`"`), ""); got != long[:254] {
		t.Errorf("a long partition is cut between characters: %d bytes", len(got))
	}
}

// FuzzPartitionOf compares the single-pass lookup with decoding the document level by level with
// encoding/json.
func FuzzPartitionOf(f *testing.F) {
	var seeds [][]byte
	for _, doc := range []string{
		`{"a":{"b":"x"},"a":{"c":1}}`, `[1,{"a":[true,null]}]`, ` {"a" : "\u00e9" , "\u0061":2}`, `{"a":1}x`,
		`{"a":{"a":{"a":[[7]]}}}`, "{\"\xff\":1}", `{"a":tru}`, `[`,
	} {
		for _, pointer := range []string{"", "/a", "/a/b", "/1/a/0", "/a/a/a/0/0", "/0", "/00", "/\ufffd"} {
			seeds = append(seeds, []byte(pointer+"\n"+doc))
		}
	}
	testrun.FuzzBatch{Seeds: seeds}.Fuzz(f, func(t *testing.T, b []byte) {
		pointer, text, _ := strings.Cut(string(b), "\n")
		doc := []byte(text)
		if !ValidPointer(pointer) {
			return
		}
		value, found := json.RawMessage(doc), true
		for _, token := range pointerTokens(pointer) {
			if value, found = memberOf(value, token); !found {
				break
			}
		}
		want := ""
		if found {
			want = PartitionOf(value, "")
		}
		if got := PartitionOf(doc, pointer); got != want {
			t.Fatalf("%q at %q: %q, want %q", doc, pointer, got, want)
		}
	})
}

// memberOf takes one step of a pointer.
func memberOf(value json.RawMessage, token string) (json.RawMessage, bool) {
	text := strings.TrimSpace(string(value))
	switch {
	case strings.HasPrefix(text, "{"):
		var fields map[string]json.RawMessage
		if json.Unmarshal(value, &fields) != nil {
			return nil, false
		}
		v, ok := fields[token]
		return v, ok
	case strings.HasPrefix(text, "["):
		i, err := strconv.ParseUint(token, 10, 31)
		var items []json.RawMessage
		if err != nil || json.Unmarshal(value, &items) != nil || i >= uint64(len(items)) {
			return nil, false
		}
		return items[i], true
	}
	return nil, false
}

func TestPartitionBy_IsCheckedAtBuild(t *testing.T) {
	try := func(kind StepKind, pointer string) error {
		b := NewBuilder("w")
		s := Step{Task: "t", Input: Input(), Options: Options{PartitionBy: pointer}}
		if kind == StepMap {
			b.Output(b.Map("s", s))
		} else {
			b.Output(b.Task("s", s))
		}
		_, err := b.Build()
		return err
	}
	if err := try(StepTask, "/customer/id"); err != nil {
		t.Fatal(err)
	}
	for pointer, want := range map[string]string{
		"customer": "is no JSON pointer", "/a~2": "is no JSON pointer", "/" + strings.Repeat("x", 300): "is no JSON pointer",
	} {
		if err := try(StepTask, pointer); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%.20q: %v, want %s", pointer, err, want)
		}
	}
	if err := try(StepMap, "/customer/id"); err == nil || !strings.Contains(err.Error(), "partition_by is for a plain task") {
		t.Errorf("on a map: %v", err)
	}
}
