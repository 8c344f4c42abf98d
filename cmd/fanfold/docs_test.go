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
	apiv1 "github.com/fanfold/fanfold/sdk/api/v1"
)

const (
	cliPage    = "../../docs/reference/cli.md"
	errorsPage = "../../docs/errors.md"
)

// The table of exit codes in the manual must equal exit.Codes.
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

// refusalRow matches a row of the table of rejections: the codes, the SDK's error and the exit
// code.
var refusalRow = regexp.MustCompile("(?m)^\\| ([A-Z_, ]+)(?::[^|]*)? \\| (`Err\\w+`|none) \\| (\\d+) \\|$")

// The table of rejections must match the command's exit codes, and list every code of the state
// machine.
func TestDocs_RefusalsHaveTheExitCodesOfThePage(t *testing.T) {
	page, err := os.ReadFile(errorsPage)
	if err != nil {
		t.Fatal(err)
	}
	known := map[string]bool{
		"STALE": true, "CANCELED": true, // sent only to workers
		"WEBHOOK_PAUSED": true, // sent only to webhook senders
	}
	for _, row := range refusalRow.FindAllStringSubmatch(string(page), -1) {
		for code := range strings.SplitSeq(row[1], ", ") {
			known[code] = true
			if got, _ := exit.Of(apiclient.Refused(&apiv1.ErrorInfo{Code: code})); fmt.Sprint(int(got)) != row[3] {
				t.Errorf("%s ends the command with %d, the page says %s", code, got, row[3])
			}
		}
	}
	source, err := os.ReadFile("../../fsm/internal/refusal/refusal.go")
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
	// namedCommand matches a command in a page, up to the end of its line, code span or clause.
	namedCommand = regexp.MustCompile("(?:^|[ `(])(fanfold|go run \\./cmd/fanfold|go run \\./jepsen-lite) ([a-z][^`;)\n]*)")
	namedFlag    = regexp.MustCompile(`(?:^|[ \[(])--([a-z][a-z-]+)`)
)

// This covers every command in the manual, including those that are too slow for a test to run.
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
					continue // prose, not a command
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
