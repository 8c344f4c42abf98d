//go:build full

package main

import (
	"os"
	"os/exec"
	"strings"
	"testing"
)

func TestReleased_PythonNamesStillExist(t *testing.T) {
	if exec.Command("python3", "-c", "import sys; sys.exit(sys.version_info < (3, 10))").Run() != nil {
		t.Skip("needs Python 3.10 or later")
	}
	python := exec.Command("python3", "-B", "-c", pythonNames)
	python.Dir, python.Stderr = "../../sdk/python", os.Stderr
	out, err := python.Output()
	if err != nil {
		t.Fatal(err)
	}
	compareWithReleases(t, "python", strings.Split(strings.TrimSpace(string(out)), "\n"))
}
