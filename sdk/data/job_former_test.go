package data

import (
	"encoding/json"
	"testing"
)

func TestFormerGate_FindsTheNoticesOfRelease09(t *testing.T) {
	for doc, want := range map[string]string{
		`{"work":{"splits":{"planned":1}},"mapped":{"lines_ignored":3}}`: "",
		`{"work":{"gaps":{"cents":"a.csv"}}}`:                            "records have no value for cents",
		`{"stats":{"gaps":{"cents":"a.csv"}}}`:                           "records have no value for cents",
		`{"mapped":{"cells_read_as_zero":1}}`:                            "records were read as zero",
		`{"stats":{"counters":{"noticed":{"n is lost [lost:n]":1}}}}`:    "n is lost [lost:n]",
	} {
		var r formerResult
		if err := json.Unmarshal([]byte(doc), &r); err != nil || r.doubt() != want {
			t.Errorf("%s: got %q, %v, want %q", doc, r.doubt(), err, want)
		}
	}
}
