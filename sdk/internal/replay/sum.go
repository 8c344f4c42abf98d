package replay

import (
	"bytes"
	"encoding/json"
	"fmt"
	"hash/fnv"
	"strings"
)

// sumOfInput returns the checksum by which a replay recognizes the input of a call. Members of
// objects that have zero values do not count, nor does their order, so a deploy may add a field.
func sumOfInput(job string, doc []byte) uint64 {
	if bytes.IndexByte(doc, '{') >= 0 {
		if v, valid := parse(doc); valid {
			dropZeros(v)
			if canonical, err := json.Marshal(v); err == nil {
				doc = canonical
			}
		}
	}
	h := fnv.New64a()
	h.Write([]byte(job))
	h.Write(doc)
	return h.Sum64()
}

// parse decodes a document without rounding its numbers. It returns an invalid one as it is.
func parse(doc []byte) (v any, valid bool) {
	d := json.NewDecoder(bytes.NewReader(doc))
	d.UseNumber()
	if d.Decode(&v) != nil {
		return doc, false
	}
	return v, true
}

// unescapeInvalid spells invalid UTF-8 as release 0.4 did when it was built with Go 1.27, so that
// its journals replay too.
func unescapeInvalid(doc []byte) []byte {
	return []byte(strings.NewReplacer(`\\`, `\\`, `\ufffd`, "\ufffd").Replace(string(doc)))
}

// zeroTime is how encoding/json writes the zero time.Time.
const zeroTime = "0001-01-01T00:00:00Z"

// dropZeros removes the members with zero values from the objects in a decoded document, and
// reports whether v itself is zero.
func dropZeros(v any) (zero bool) {
	switch v := v.(type) {
	case map[string]any:
		for name, member := range v {
			if dropZeros(member) {
				delete(v, name)
			}
		}
		return len(v) == 0
	case []any:
		for _, item := range v {
			dropZeros(item)
		}
		return len(v) == 0
	}
	return v == nil || v == false || v == "" || v == zeroTime || v == json.Number("0")
}

// sumOfCases returns the checksum by which a replay recognizes the cases of First.
func sumOfCases(cases []Case) uint64 {
	h := fnv.New64a()
	for _, c := range cases {
		if c.Entry == nil {
			fmt.Fprintf(h, "%s\x00", c.Signal)
		} else {
			fmt.Fprintf(h, "%s\x01%d\x00", c.Entry.name, c.Entry.occurrence)
		}
	}
	return h.Sum64()
}
