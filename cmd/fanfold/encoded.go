package main

import (
	"bytes"
	"encoding/json"
	"fmt"
)

// encodedNote describes a value that an SDK codec has encoded, or returns "" for a plain value. The
// command line does not have the codec's keys.
func encodedNote(doc []byte) string {
	i := bytes.Index(doc, []byte(`{"$encoded":`))
	if i < 0 {
		return ""
	}
	var e struct {
		Codec string `json:"$encoded"`
		Key   string `json:"key"`
	}
	if err := json.NewDecoder(bytes.NewReader(doc[i:])).Decode(&e); err != nil || e.Codec == "" {
		return ""
	}
	what := "encoded"
	if i > 0 {
		what = "partly encoded"
	}
	return fmt.Sprintf("%s by %s, key %q: only a client with that key can decode it", what, e.Codec, e.Key)
}
