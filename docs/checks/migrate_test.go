//go:build full

package checks_test

import (
	"io/fs"
	"os"
	"path"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
)

var goBlock = regexp.MustCompile("(?s)```go\n(.*?)```")

// Each block of Fanfold code in a page must appear in docs/examples/migrate, where it is run.
func TestMigrate_CodeIsThatOfTheExamples(t *testing.T) {
	for _, page := range migrations(t) {
		examples := "docs/examples/migrate/" + strings.TrimSuffix(path.Base(page), ".md") + "/"
		blocks := 0
		for language, extension := range map[string]string{"go": ".go", "ts": ".mts", "ruby": ".rb", "csharp": ".cs"} {
			var code strings.Builder
			for _, file := range files(t, extension) {
				if strings.HasPrefix(file, examples) && !strings.HasSuffix(file, "_test.go") {
					code.WriteString(read(t, "../"+file))
				}
			}
			for _, m := range regexp.MustCompile("(?s)```"+language+"\n(.*?)```").FindAllStringSubmatch(read(t, page), -1) {
				if blocks++; !strings.Contains(code.String(), m[1]) {
					t.Errorf("%s has code that is not in %s:\n%s", page, examples, m[1])
				}
			}
		}
		if blocks < 3 {
			t.Errorf("%s shows %d pieces of tested code", page, blocks)
		}
	}
}

// inSDK matches a reference to a name in package sdk.
var inSDK = regexp.MustCompile(`\bsdk\.([A-Z]\w*)`)

// onClient matches a reference to a method of the client.
var onClient = regexp.MustCompile(`\bclient\.([A-Z]\w*)`)

// The pages may refer only to names that the SDK has.
func TestMigrate_NamesExist(t *testing.T) {
	surface, _, _ := strings.Cut(read(t, "../sdk/testdata/surface.txt"), "\n# sdktest")
	has := func(pattern, name string) bool {
		return regexp.MustCompile(`(?m)^` + pattern + name + `\b`).MatchString(surface)
	}
	for _, page := range append(migrations(t), "internals/rationale.md") {
		text := read(t, page)
		for _, m := range inSDK.FindAllStringSubmatch(text, -1) {
			if !has(`(func|type|const|var) `, m[1]) {
				t.Errorf("%s names sdk.%s, which does not exist", page, m[1])
			}
		}
		for _, m := range onClient.FindAllStringSubmatch(text, -1) {
			if !has(`func \(c \*Client\) `, m[1]) {
				t.Errorf("%s names client.%s, which does not exist", page, m[1])
			}
		}
	}
}

// migrations returns the pages in docs/migrate.
func migrations(t *testing.T) (pages []string) {
	t.Helper()
	pages, err := fs.Glob(os.DirFS(manual), "migrate/*.md")
	if err != nil {
		t.Fatal(err)
	}
	systems, err := os.ReadDir(filepath.Join(manual, "examples/migrate"))
	if err != nil || len(pages) != len(systems) {
		t.Errorf("%d pages, %d folders of examples, %v", len(pages), len(systems), err)
	}
	return pages
}
