//go:build full

package checks_test

import (
	"regexp"
	"strings"
	"testing"
)

var typeScriptBlock = regexp.MustCompile("(?s)```ts\n(.*?)```")

// Each block of TypeScript in a page must appear in the examples, which .ci/typescript compiles and
// runs.
func TestTypeScript_CodeIsThatOfTheExamples(t *testing.T) {
	var code strings.Builder
	for _, file := range files(t, ".mts") {
		if strings.HasPrefix(file, "docs/examples/") {
			code.WriteString(read(t, "../"+file))
		}
	}
	blocks := 0
	for _, page := range files(t, ".md") {
		for _, m := range typeScriptBlock.FindAllStringSubmatch(read(t, "../"+page), -1) {
			blocks++
			if !strings.Contains(code.String(), m[1]) {
				t.Errorf("%s has TypeScript that is not in docs/examples:\n%s", page, m[1])
			}
		}
	}
	if blocks == 0 {
		t.Error("no page shows TypeScript: the test has lost the pages")
	}
}
