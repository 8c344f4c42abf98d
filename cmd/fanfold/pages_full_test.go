//go:build full

package main

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/rogpeppe/go-internal/testscript"
)

// TestPages runs the commands of each page of the manual against a node, in order, and compares
// their output with the transcripts. testdata/pages sets up what a page assumes, such as a failed
// job.
//
// A command is an indented line that begins with fanfold. Text after two spaces or a # is
// commentary. In a transcript, a command begins with $ and its output follows. ID, BATCH
// and DELIVERY stand for IDs that were printed earlier. Benchmarks are not run.
func TestPages(t *testing.T) {
	t.Parallel()
	var pages []string
	for _, section := range []string{".", "guides", "reference", "internals"} {
		found, err := filepath.Glob(filepath.Join("../../docs", section, "*.md"))
		if err != nil {
			t.Fatal(err)
		}
		pages = append(pages, found...)
	}
	dir, commands := t.TempDir(), 0
	for _, page := range pages {
		text, err := os.ReadFile(page)
		if err != nil {
			t.Fatal(err)
		}
		script, n := pageScript(string(text), filepath.Base(page) == filepath.Base(cliPage))
		if n == 0 {
			continue
		}
		commands += n
		name := strings.TrimSuffix(filepath.Base(page), ".md") + ".txt"
		before, err := os.ReadFile(filepath.Join("testdata", "pages", name))
		switch {
		case os.IsNotExist(err):
			before = []byte("node\n")
		case err != nil:
			t.Fatal(err)
		}
		setup, archive, _ := strings.Cut(string(before), "\n-- ")
		if archive != "" {
			archive = "\n-- " + archive
		}
		for _, m := range savedJSON.FindAllStringSubmatch(string(text), -1) {
			archive += "\n-- " + m[1] + " --\n" + m[2]
		}
		// A guide and a reference page can have the same name.
		name = filepath.Base(filepath.Dir(page)) + "-" + name
		if err := os.WriteFile(filepath.Join(dir, name), []byte(setup+"\n"+script+archive), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	if commands < 40 {
		t.Fatalf("%d commands were found: the test has lost the pages", commands)
	}
	testscript.Run(t, scriptParams(dir))
}
