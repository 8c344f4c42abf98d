package uncertaineffect

import (
	"encoding/hex"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/fanfold/fanfold/fsm/internal/record"
)

func TestGolden_NotesAndReports(t *testing.T) {
	id := record.JobID{0xaa}
	tasks := []Task{{Job: id, Step: "s", Key: "k", Outcome: FunctionCaught, More: true}}
	var got []string
	for _, b := range [][]byte{keyNotes(id), encodeNote(Failed), encodeNote(Unknown), keyReport(id, id, 7), encodeReport(tasks)} {
		got = append(got, strings.ReplaceAll(hex.EncodeToString(b), hex.EncodeToString(id[:]), " ID "))
	}
	want := []string{"11 ID 756f", "0201", "0202", "11 ID 7775 ID 0000000000000007", "0201 ID 0173016b0301"}
	if diff := cmp.Diff(want, got); diff != "" {
		t.Errorf("the stored bytes have changed (-want +got):\n%s", diff)
	}
	if diff := cmp.Diff(tasks, decodeReport(encodeReport(tasks))); diff != "" {
		t.Error(diff)
	}
}

func TestGolden_UnregisteredNote(t *testing.T) {
	value := encodeLate(Unregistered, "s", "k")
	if got, want := hex.EncodeToString(value), "02050173016b"; got != want {
		t.Errorf("the stored bytes are %s, want %s", got, want)
	}
	if got, want := decodeValue(value), (note{outcome: Unregistered, step: "s", key: "k"}); got != want {
		t.Errorf("it decodes to %+v, want %+v", got, want)
	}
}
