//go:build full

package checks_test

import (
	"path"
	"regexp"
	"slices"
	"strings"
	"testing"
)

// indentedGo matches Go statements in indented blocks, which no test compiles.
var indentedGo = regexp.MustCompile(`(?m)^    +(?:func |var |return |.* := ).*$`)

// fenced matches a code block that names its language.
var fenced = regexp.MustCompile("(?s)```\\w.*?```")

// Each block of Go in a page must appear in docs/examples, where it is compiled and run. Its
// indentation may differ.
func TestPages_CodeIsThatOfTheExamples(t *testing.T) {
	unindented := func(code string) string { return "\n" + strings.ReplaceAll(code, "\t", "") }
	var code strings.Builder
	for _, file := range files(t, ".go") {
		if strings.HasPrefix(file, "docs/examples/") {
			code.WriteString(unindented(read(t, "../"+file)))
		}
	}
	blocks := 0
	for _, page := range files(t, ".md") {
		if !slices.Contains([]string{"docs", "docs/guides", "docs/reference", "docs/internals"}, path.Dir(page)) {
			continue
		}
		text := read(t, "../"+page)
		for _, m := range goBlock.FindAllStringSubmatch(text, -1) {
			blocks++
			if !strings.Contains(code.String(), unindented(m[1])) {
				t.Errorf("%s has Go code that is not in docs/examples:\n%s", page, m[1])
			}
		}
		if m := indentedGo.FindString(fenced.ReplaceAllString(text, "")); m != "" {
			t.Errorf("%s has Go code that nobody compiles; make it a block of an example: %s", page, m)
		}
	}
	if blocks == 0 {
		t.Error("no page shows Go: the test has lost the pages")
	}
}

// exportedName is a reference to the SDK in a page: a package or client, and a name in it.
var exportedName = regexp.MustCompile(`\b(sdk|sdktest|data|[cC]lient)\.([A-Z]\w*)`)

func TestGuides_NamesExistInTheSDK(t *testing.T) {
	surface := map[string]string{}
	for _, part := range strings.Split("\n"+read(t, "../sdk/testdata/surface.txt"), "\n# ")[1:] {
		dir, declarations, _ := strings.Cut(part, "\n")
		surface[dir] = declarations
	}
	checked := 0
	for _, page := range guides(t) {
		for _, m := range exportedName.FindAllStringSubmatch(fenced.ReplaceAllString(read(t, page), ""), -1) {
			dir, kind := m[1], `(func|type|const|var) `
			switch dir {
			case "sdk":
				dir = "."
			case "client", "Client":
				dir, kind = ".", `func \(c \*Client\) `
			}
			checked++
			if !regexp.MustCompile(`(?m)^` + kind + m[2] + `\b`).MatchString(surface[dir]) {
				t.Errorf("docs/%s names %s, which the SDK does not have", page, m[0])
			}
		}
	}
	if checked < 100 {
		t.Errorf("only %d names were found: the test has lost the pages", checked)
	}
}
