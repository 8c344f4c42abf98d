package data_test

import (
	"context"
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/fanfold/fanfold/sdk"
	"github.com/fanfold/fanfold/sdk/data"
	"github.com/fanfold/fanfold/sdk/sdktest"
)

// Changing the files after they were listed stands for a worker that has another copy of them.
func TestListed_AWorkerReadsTheListedVersionsOrFails(t *testing.T) {
	t.Setenv(data.AddressVariable, t.TempDir())
	identity := data.Streaming("identity", func(context.Context) (data.Pipeline, error) { return data.Pipeline{}, nil },
		sdk.Retry(sdk.RetryPolicy{MaxAttempts: 1}))
	write := func(path, text string, changed time.Time) {
		if err := errors.Join(os.WriteFile(path, []byte(text), 0o644), os.Chtimes(path, changed, changed)); err != nil {
			t.Fatal(err)
		}
	}
	then := time.Now().Add(-time.Hour)
	for name, c := range map[string]struct {
		change  func(b string)
		failure string
	}{
		"another file":       {func(b string) { write(b+"2", "extra\n", then) }, ""},
		"appended":           {func(b string) { write(b, "b\nmore\n", time.Now()) }, ""},
		"missing":            {func(b string) { os.Remove(b) }, "cannot read the input"},
		"older":              {func(b string) { write(b, "b\n", then.Add(-time.Hour)) }, "this worker has a copy"},
		"same size and time": {func(b string) { write(b, "x\n", then) }, "this worker has a copy"},
	} {
		dir := t.TempDir()
		write(filepath.Join(dir, "a"), "a\n", then)
		write(filepath.Join(dir, "b"), "b\n", then)
		source, err := data.Lines(dir).Listed(t.Context())
		if err != nil {
			t.Fatal(err)
		}
		c.change(filepath.Join(dir, "b"))
		table, err := sdktest.Try(t, identity, source)
		if c.failure == "" && (err != nil || table.Rows != 2) || c.failure != "" && (err == nil || !strings.Contains(err.Error(), c.failure)) {
			t.Errorf("%s: %d rows, %v", name, table.Rows, err)
		}
	}
}
