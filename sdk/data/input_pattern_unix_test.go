//go:build unix

package data_test

import (
	"errors"
	"os"
	"strings"
	"syscall"
	"testing"

	"github.com/fanfold/fanfold/sdk/data"
)

func TestFind_DirectoriesAndPipes(t *testing.T) {
	dir := t.TempDir() + "/run[1]"
	if err := errors.Join(os.MkdirAll(dir+"/day1", 0o755), os.WriteFile(dir+"/day1/a", nil, 0o644),
		os.WriteFile(dir+"/b", nil, 0o644), os.Mkdir(dir+"/.p", 0o755), syscall.Mkfifo(dir+"/.p/pipe", 0o644)); err != nil {
		t.Fatal(err)
	}
	t.Chdir(dir)
	for pattern, want := range map[string]string{"day*": "/day1/a", "*/": "/day1/a", "*": "/b", "file://" + dir + "/b": "/b"} {
		found, err := data.Find(t.Context(), data.Lines(pattern).Inputs[0].Pattern)
		if len(found) != 1 || found[0].Name != dir+want {
			t.Errorf("%s: %v, %v", pattern, found, err)
		}
	}
	for _, pattern := range []string{".p/pipe", ".p", ".p/*"} {
		if _, err := data.Find(t.Context(), pattern); err == nil || !strings.Contains(err.Error(), "named pipe") {
			t.Errorf("%s: %v", pattern, err)
		}
	}
}
