package main

import (
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/fanfold/fanfold/cmd/fanfold/internal/apiclient"
	"github.com/fanfold/fanfold/cmd/fanfold/internal/exit"
	"github.com/fanfold/fanfold/sdk/api/v1"
)

const (
	cliPage    = "../../docs/reference/cli.md"
	errorsPage = "../../docs/errors.md"
)

// TestDocs_ExitCodesAreThoseOfTheProgram keeps the table of the page equal to the one in the
// program.
func TestDocs_ExitCodesAreThoseOfTheProgram(t *testing.T) {
	page, err := os.ReadFile(errorsPage)
	if err != nil {
		t.Fatal(err)
	}
	var want strings.Builder
	for _, code := range exit.Codes {
		fmt.Fprintf(&want, "| %d | %s |\n", code.Code, code.Meaning)
	}
	if !strings.Contains(string(page), want.String()) {
		t.Errorf("the table of exit codes in %s should be:\n%s", errorsPage, want.String())
	}
}

// refusalRow is a row of the table of refusals: the codes, the SDK's error, the exit code.
var refusalRow = regexp.MustCompile("(?m)^\\| ([A-Z_, ]+)(?::[^|]*)? \\| (`Err\\w+`|none) \\| (\\d+) \\|$")

// TestDocs_RefusalsHaveTheExitCodesOfThePage keeps the table of refusals equal to what the command
// does, and finds codes of the state machine that it forgets.
func TestDocs_RefusalsHaveTheExitCodesOfThePage(t *testing.T) {
	page, err := os.ReadFile(errorsPage)
	if err != nil {
		t.Fatal(err)
	}
	known := map[string]bool{
		"STALE": true, "CANCELED": true, // answers to workers
		"WEBHOOK_PAUSED": true, // an answer to senders of webhooks
	}
	for _, row := range refusalRow.FindAllStringSubmatch(string(page), -1) {
		for _, code := range strings.Split(row[1], ", ") {
			known[code] = true
			if got, _ := exit.Of(apiclient.Refused(&apiv1.ErrorInfo{Code: code})); fmt.Sprint(int(got)) != row[3] {
				t.Errorf("%s ends the command with %d, the page says %s", code, got, row[3])
			}
		}
	}
	source, err := os.ReadFile("../../fsm/kernel/result.go")
	if err != nil {
		t.Fatal(err)
	}
	for _, m := range regexp.MustCompile(`Code\w+ +Code += "(\w+)"|Code\w+ Code = "(\w+)"`).FindAllStringSubmatch(string(source), -1) {
		if code := m[1] + m[2]; !known[code] {
			t.Errorf("%s does not say what a refusal %s is", errorsPage, code)
		}
	}
}

var (
	// namedCommand is a command of a page, up to the end of its line, quotation or clause.
	namedCommand = regexp.MustCompile("(?:^|[ `(])(fanfold|go run \\./cmd/fanfold|go run \\./jepsen-lite) ([a-z][^`;)\n]*)")
	namedFlag    = regexp.MustCompile(`(?:^|[ \[(])--([a-z][a-z-]+)`)
)

// TestDocs_CommandsAndFlagsExist goes through all that the pages tell people to type, also what no
// test can run in a moment.
func TestDocs_CommandsAndFlagsExist(t *testing.T) {
	var pages []string
	for _, pattern := range []string{"../../README.md", "../../docs/*.md", "../../docs/*/*.md", "../../jepsen-lite/README.md"} {
		found, err := filepath.Glob(pattern)
		if err != nil {
			t.Fatal(err)
		}
		pages = append(pages, found...)
	}
	root, flags := newRoot(nil, nil, nil), 0
	for _, page := range pages {
		text, err := os.ReadFile(page)
		if err != nil {
			t.Fatal(err)
		}
		for line := range strings.Lines(string(text)) {
			for _, m := range namedCommand.FindAllStringSubmatch(strings.TrimSpace(line), -1) {
				words := strings.Fields(m[2])
				if m[1] == "go run ./jepsen-lite" {
					words = append([]string{"chaos"}, words...)
				}
				command, _, err := root.Find(words)
				if err != nil || command == root {
					continue // a sentence about the program
				}
				own, _, _ := strings.Cut(m[2], " -- ") // the rest belongs to another program
				for _, flag := range namedFlag.FindAllStringSubmatch(own, -1) {
					flags++
					if command.Flags().Lookup(flag[1]) == nil && command.InheritedFlags().Lookup(flag[1]) == nil && flag[1] != "help" {
						t.Errorf("%s: %s has no flag --%s: %s", page, command.CommandPath(), flag[1],
							strings.TrimSpace(line))
					}
				}
			}
		}
	}
	if flags < 80 {
		t.Errorf("%d flags were found: the test has lost the pages", flags)
	}
}
