//go:build full

package checks_test

import (
	"go/parser"
	"go/token"
	"os"
	"path"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"unicode"
)

// link is a Markdown link; the group is its target.
var link = regexp.MustCompile(`\]\(([^)\s]+)\)`)

func TestLinks_TargetsExist(t *testing.T) {
	count := 0
	for _, page := range files(t, ".md") {
		text := goBlock.ReplaceAllString(read(t, "../"+page), "") // F[T](x) is not a link
		for _, m := range link.FindAllStringSubmatch(text, -1) {
			target, heading, _ := strings.Cut(m[1], "#")
			if strings.Contains(target, "://") {
				continue
			}
			count++
			at := path.Join(path.Dir(page), target)
			if target == "" {
				at = page
			}
			if path.Ext(at) == ".md" && heading != "" && !slices.Contains(anchors(t, at), heading) {
				t.Errorf("%s links to %s, which has no such heading", page, m[1])
			}
			if strings.HasPrefix(at, "..") {
				t.Errorf("%s links out of the repository: %s", page, m[1])
			} else if _, err := os.Stat(filepath.Join(repository, filepath.FromSlash(at))); err != nil {
				t.Errorf("%s links to %s, which does not exist", page, m[1])
			}
		}
	}
	if count == 0 {
		t.Error("no link was found: the test has lost the pages")
	}
}

// headingText is what a heading of a page says.
var headingText = regexp.MustCompile(`(?m)^#+ (.*)$`)

// anchors are the names by which one can link to the headings of a page.
func anchors(t *testing.T, page string) (all []string) {
	t.Helper()
	content, err := os.ReadFile(filepath.Join(repository, filepath.FromSlash(page)))
	if err != nil {
		return nil // said by who checks the links
	}
	for _, m := range headingText.FindAllStringSubmatch(string(content), -1) {
		all = append(all, strings.Map(func(r rune) rune {
			switch {
			case r == ' ':
				return '-'
			case r == '-' || r == '_' || unicode.IsLetter(r) || unicode.IsDigit(r):
				return unicode.ToLower(r)
			}
			return -1
		}, m[1]))
	}
	return all
}

// mention is a path of this repository in a text or a comment, of the kinds that are named most.
var mention = regexp.MustCompile("(?:^|[\\s(`\"])((?:docs|fsm|dag|engine|cluster|sdk|cmd/fanfold)/[A-Za-z0-9_./-]*\\.(?:go|md|proto|golden|txt))\\b")

// comment is a line comment of Go.
var comment = regexp.MustCompile(`(?m)^\s*//.*$`)

func TestLinks_PathsInPagesAndCommentsExist(t *testing.T) {
	for _, file := range slices.Concat(files(t, ".md"), files(t, ".go"), files(t, ".proto")) {
		text := read(t, "../"+file)
		if path.Ext(file) == ".go" {
			text = strings.Join(comment.FindAllString(text, -1), "\n")
		}
		for _, m := range mention.FindAllStringSubmatch(text, -1) {
			if _, err := os.Stat(filepath.Join(repository, filepath.FromSlash(m[1]))); err != nil {
				t.Errorf("%s names %s, which does not exist", file, m[1])
			}
		}
	}
}

// document is the name of a page in a comment, with its path or without.
var document = regexp.MustCompile(`[A-Za-z0-9_./-]+\.md\b`)

// TestLinks_DocumentsNamedInCommentsAreHere: a reader of the code has this repository and nothing else.
func TestLinks_DocumentsNamedInCommentsAreHere(t *testing.T) {
	here := map[string]bool{}
	for _, page := range files(t, ".md") {
		here[path.Base(page)] = true
	}
	for _, file := range slices.Concat(files(t, ".go"), files(t, ".proto")) {
		for _, line := range comment.FindAllString(read(t, "../"+file), -1) {
			for _, name := range document.FindAllString(line, -1) {
				if !here[path.Base(name)] {
					t.Errorf("%s cites %s, which is not in this repository", file, name)
				}
			}
		}
	}
}

func TestReadme_CodeIsTheQuickstart(t *testing.T) {
	if !strings.HasSuffix(read(t, "examples/quickstart/main.go"), "\n"+readmeProgram(t)) {
		t.Error("the Go code of README.md is not that of docs/examples/quickstart/main.go")
	}
}

func TestContributing_NamesEveryFolder(t *testing.T) {
	var named []string
	for _, row := range rows(t, "CONTRIBUTING.md", "Directories") {
		named = append(named, path.Join("docs", link.FindStringSubmatch(row[0])[1]))
	}
	var there []string
	for _, file := range files(t, ".go") {
		top, rest, _ := strings.Cut(file, "/")
		if top == "cmd" {
			sub, _, _ := strings.Cut(rest, "/")
			top += "/" + sub
		}
		if !slices.Contains(there, top) {
			there = append(there, top)
		}
	}
	slices.Sort(named)
	slices.Sort(there)
	if !slices.Equal(named, there) {
		t.Errorf("the table of docs/CONTRIBUTING.md has the folders %v; with Go in them there are %v", named, there)
	}
}

// fileMax is how many lines a file may have: rooms stay small.
const fileMax = 800

func TestFiles_AreSmall(t *testing.T) {
	for _, file := range files(t, ".go") {
		text := read(t, "../"+file)
		if strings.HasSuffix(file, "_test.go") || generated(text) {
			continue
		}
		if lines := strings.Count(text, "\n"); lines > fileMax {
			t.Errorf("%s has %d lines, more than %d: divide it by what changes together", file, lines, fileMax)
		}
	}
}

func generated(text string) bool {
	return strings.HasPrefix(text, "// Code generated ") || strings.Contains(text, "\n// Code generated ")
}

// sourceFile is a file that a package's comment names.
var sourceFile = regexp.MustCompile(`\b[a-z0-9_/]+\.go\b`)

func TestPackages_SayWhatTheyAre(t *testing.T) {
	said := map[string]bool{}
	for _, file := range files(t, ".go") {
		if strings.HasSuffix(file, "_test.go") {
			continue
		}
		dir := path.Dir(file)
		f, err := parser.ParseFile(token.NewFileSet(), filepath.Join(repository, filepath.FromSlash(file)), nil, parser.PackageClauseOnly|parser.ParseComments)
		if err != nil {
			t.Error(err)
			continue
		}
		comment := f.Doc != nil && !generated("\n"+f.Doc.Text())
		for _, name := range sourceFile.FindAllString(f.Doc.Text(), -1) { // where to start reading, as a rule
			_, here := os.Stat(filepath.Join(repository, dir, name))
			if _, err := os.Stat(filepath.Join(repository, name)); here != nil && err != nil {
				t.Errorf("the comment of package %s names %s, which is not there", dir, name)
			}
		}
		said[dir] = said[dir] || comment || path.Base(dir) == "apiv1connect" // generated whole
	}
	for dir, ok := range said {
		if !ok {
			t.Errorf("package %s has no comment that says what it is for", dir)
		}
	}
}

// private are words that belong to the machine of whoever wrote a page, not to the project.
var private = regexp.MustCompile(`/(?:work|home|root|tmp)/[a-z.]`)

func TestPages_NameNoMachinePaths(t *testing.T) {
	for _, page := range files(t, ".md") {
		for i, line := range strings.Split(read(t, "../"+page), "\n") {
			if private.MatchString(line) {
				t.Errorf("%s:%d names a path of some machine: %s", page, i+1, line)
			}
		}
	}
}
