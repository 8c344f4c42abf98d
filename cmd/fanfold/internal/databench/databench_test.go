//go:build full

package databench

import (
	"context"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/fanfold/fanfold/sdk/data"
	"github.com/fanfold/fanfold/sdk/sdktest"
)

// This test runs all workloads on a few files, and checks that a wrong result is detected.
func TestPrograms_AnswerAsTheBaselinesDo(t *testing.T) {
	t.Setenv(data.AddressVariable, t.TempDir())
	dir := t.TempDir()
	for name, text := range map[string]string{"a.go": "package a\n\nvar x_1 = a\n", "b/c.txt": strings.Repeat("some words a\n", 999) + "and no end"} {
		if err := os.MkdirAll(filepath.Join(dir, filepath.Dir(name)), 0o755); err != nil {
			t.Fatal(err)
		}
		if err := os.WriteFile(filepath.Join(dir, name), []byte(text), 0o644); err != nil {
			t.Fatal(err)
		}
	}
	texts, err := textFiles(dir)
	if err != nil {
		t.Fatal(err)
	}
	text, err := writeText(t.TempDir(), texts, 100_000)
	if err != nil {
		t.Fatal(err)
	}
	small, err := writeFiles(t.TempDir(), text, 50)
	if err != nil || len(small) < 40 {
		t.Fatalf("%d files, %v", len(small), err)
	}
	records, err := writeRecords(t.TempDir(), "records", 300_000, true)
	if err != nil {
		t.Fatal(err)
	}
	check := func(name string, plain func(context.Context, []string, string) error, paths []string, got jobOutput) {
		t.Helper()
		want := filepath.Join(t.TempDir(), name)
		if err := plain(t.Context(), paths, want); err != nil {
			t.Fatal(err)
		}
		if err := compare(t.Context(), want, got); err != nil {
			t.Errorf("%s: %v", name, err)
		}
		file, err := os.OpenFile(want, os.O_APPEND|os.O_WRONLY, 0)
		if err != nil {
			t.Fatal(err)
		}
		_, _ = file.WriteString("more\n")
		if err := file.Close(); err != nil {
			t.Fatal(err)
		}
		if compare(t.Context(), want, got) == nil {
			t.Errorf("%s: a shorter answer passes", name)
		}
	}
	check("words", baselineWords, []string{text}, wordLines(sdktest.Run(t, words, data.Lines(text))))
	check("files", baselineWords, small, wordLines(sdktest.Run(t, words, data.Lines(filepath.Dir(small[0])))))
	check("skew", baselineGroups, []string{records}, wordLines(sdktest.Run(t, groups, data.Lines(records))))
	check("sort", baselineSort, []string{records}, recordLines(sdktest.Run(t, sorted, data.Lines(records))))
	check("index", baselineIndex, texts, indexLines(sdktest.Run(t, index, data.Files(dir))))
}
