//go:build full

package checks_test

import (
	"fmt"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/fanfold/fanfold/fsm"
	"github.com/fanfold/fanfold/fsm/fsmpb"
)

const recordsPage = "internals/records.md"

func TestFormats_StateNumbersAreThoseOfTheProgram(t *testing.T) {
	var want, got []string
	for n := uint8(1); fsm.TaskState(n).String() != ""; n++ {
		want = append(want, fmt.Sprint(n, " ", fsm.TaskState(n), " ", fsm.JobState(n)))
	}
	for _, row := range rows(t, recordsPage, "Records") {
		if len(row) == 3 && strings.Trim(row[0], "0123456789") == "" {
			got = append(got, strings.Join(row, " "))
		}
	}
	if diff := cmp.Diff(want, got); diff != "" {
		t.Errorf("the numbers of states (-program +page):\n%s", diff)
	}
}

func TestFormats_EntryBeginsWithTheVersion(t *testing.T) {
	entry, err := fsm.EncodeEntry(1, []*fsmpb.Command{{Kind: &fsmpb.Command_HashState{HashState: &fsmpb.HashState{}}}})
	if err != nil {
		t.Fatal(err)
	}
	if got := fmt.Sprintf("% x", entry[:4]); got != "02 08 01 12" {
		t.Errorf("an entry begins with %s; the page says 02, 08 and the time, 12 and a command", got)
	}
}
