package main

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/fanfold/fanfold/cmd/fanfold/internal/cli"
)

func TestReadInput_NamesTheLimitThatWasExceeded(t *testing.T) {
	huge := filepath.Join(t.TempDir(), "huge.json")
	if err := os.WriteFile(huge, nil, 0o600); err != nil {
		t.Fatal(err)
	}
	if err := os.Truncate(huge, 640<<20); err != nil {
		t.Fatal(err)
	}
	for input, want := range map[string]string{
		"@" + huge: "is 671088640 bytes; the maximum for a job's input is 64 MiB",
		strings.Repeat("[", 10_001) + strings.Repeat("]", 10_001): "nested too deeply: the maximum is 10000 levels",
	} {
		if _, err := new(cli.App).ReadInput(input); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("got %v, want %q", err, want)
		}
	}
}
