//go:build full

package checks_test

import (
	"errors"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/fanfold/fanfold/jepsen-lite/testrun"
)

// book is the function that the guide describes.
const book = `package book

import (
	"context"
	"crypto/rand"

	"github.com/fanfold/fanfold/sdk/durable"
)

var Book = durable.Define("book", func(ctx context.Context, _ int) (string, error) {
	id := rand.Text()
	return durable.Step(ctx, "reserve", func(context.Context) (string, error) { return id, nil })
})
`

// The form with go vet compiles the SDK again as a dependency, so it needs FANFOLD_TEST_NIGHTLY.
func TestDurablevet_TheGuidesCommandsWorkInAnotherModule(t *testing.T) {
	const guide = "guides/functions.md"
	t.Parallel()
	clone, err := filepath.Abs(repository)
	if err != nil {
		t.Fatal(err)
	}
	user := newReader(t)
	save := func(source string) {
		if err := os.WriteFile(filepath.Join(user.dir, "book.go"), []byte(source), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	save(book)
	user.run("go mod init example.com/book")
	output(t, user.dir, user.env, "go", "mod", "edit", "-require="+module+"@v0.0.0", "-replace="+module+"="+clone)
	commands := block(t, guide, "go mod edit -tool")
	last := len(commands) - 1
	for _, command := range commands[:last] {
		user.run(command)
	}
	checks := commands[last:]
	if testrun.Nightly() {
		checks = append(checks, block(t, "reference/functions.md", "go vet -vettool")...)
	}

	want := block(t, guide, "book.go:")[0]
	for _, check := range checks {
		cmd := exec.CommandContext(t.Context(), "sh", "-c", check)
		cmd.Dir = user.dir
		cmd.Env = user.env
		got, err := cmd.CombinedOutput()
		if _, failed := errors.AsType[*exec.ExitError](err); !failed {
			t.Errorf("%s: got error %v, want a nonzero exit status", check, err)
		}
		if !strings.Contains(string(got), want) {
			t.Errorf("%s:\n got %s\nwant %s", check, got, want)
		}
	}

	save(strings.Replace(book, "rand.Text()", "rand.Text() //durablevet:ignore only one step uses it", 1))
	for _, check := range checks {
		output(t, user.dir, user.env, "sh", "-c", check)
	}
}
