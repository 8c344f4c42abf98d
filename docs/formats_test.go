package docs_test

import (
	"flag"
	"fmt"
	"os"
	"regexp"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/fanfold/fanfold/fsm"
	"github.com/fanfold/fanfold/fsm/fsmpb"
)

const recordsPage = "internals/records.md"

func TestFormats_KeysAreThoseOfTheCode(t *testing.T) {
	var want []string
	for _, line := range strings.Split(read(t, "../fsm/record/keys.go"), "\n") {
		if key, ok := strings.CutPrefix(line, "//\t"); ok {
			want = append(want, key)
		} else if len(want) > 0 {
			break
		}
	}
	_, rest, _ := strings.Cut(section(t, recordsPage, "Keys"), "```\n")
	keys, _, _ := strings.Cut(rest, "\n```")
	if diff := cmp.Diff(want, strings.Split(keys, "\n")); diff != "" {
		t.Errorf("the map of keys is not that of fsm/record/keys.go (-code +page):\n%s", diff)
	}
}

var rewrite = flag.Bool("rewrite", false, "regenerate the table of commands in "+recordsPage)

// commandTable returns the manual's table of commands, built from the comments in command.proto.
func commandTable(t *testing.T) string {
	t.Helper()
	source := read(t, "../fsm/fsmpb/command.proto")
	table := "| Number | Command | Proposed by |\n|---|---|---|\n"
	kinds := new(fsmpb.Command).ProtoReflect().Descriptor().Oneofs().ByName("kind").Fields()
	for i := range kinds.Len() {
		kind := kinds.Get(i)
		comment := regexp.MustCompile(fmt.Sprintf(` %s = %d; +// (.+)`, kind.Name(), kind.Number())).FindStringSubmatch(source)
		if comment == nil {
			t.Fatalf("command.proto: add a comment after %s that says who proposes it", kind.Name())
		}
		table += fmt.Sprintf("| %d | %s | %s |\n", kind.Number(), kind.Message().Name(), comment[1])
	}
	return table
}

func TestFormats_CommandsAreThoseOfTheLog(t *testing.T) {
	page, want := read(t, recordsPage), commandTable(t)
	got := regexp.MustCompile(`(?m)^\| Number \| Command .*\n(\|.*\n)*`).FindString(page)
	if *rewrite && got != "" {
		if err := os.WriteFile(recordsPage, []byte(strings.Replace(page, got, want, 1)), 0o644); err != nil {
			t.Fatal(err)
		}
	} else if diff := cmp.Diff(want, got); diff != "" {
		t.Errorf("the table of commands is stale; run this test with -rewrite (-command.proto +page):\n%s", diff)
	}
}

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
