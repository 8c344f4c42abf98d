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
	// The samples at the ends of a file do not cover its middle.
	text := func(middle string) string {
		return strings.Repeat("b", 5000) + middle + strings.Repeat("b", 5000) + "\n"
	}
	for name, c := range map[string]struct {
		change    func(b string)
		hashLimit int64
		failure   string
	}{
		"another file":           {func(b string) { write(b+"2", "extra\n", then) }, 0, ""},
		"appended":               {func(b string) { write(b, text("b")+"more\n", time.Now()) }, 0, ""},
		"missing":                {func(b string) { os.Remove(b) }, 0, "cannot read the input"},
		"same size and time":     {func(b string) { write(b, "x"+text(""), then) }, 0, "a copy with other content"},
		"copy":                   {func(b string) { write(b, text("b"), time.Now()) }, 1 << 20, ""},
		"copy beyond the limit":  {func(b string) { write(b, text("b"), time.Now()) }, 10_000, "another modification time"},
		"copy of another middle": {func(b string) { write(b, text("x"), time.Now()) }, 1 << 20, "a copy with other content"},
	} {
		dir := t.TempDir()
		write(filepath.Join(dir, "a"), "a\n", then)
		write(filepath.Join(dir, "b"), text("b"), then)
		source, err := data.Lines(dir).Listed(t.Context(), c.hashLimit)
		if err != nil {
			t.Fatal(err)
		}
		c.change(filepath.Join(dir, "b"))
		table, err := sdktest.Try(t, identity, source)
		if (c.failure == "" && (err != nil || table.Rows != 2)) || (c.failure != "" && (err == nil || !strings.Contains(err.Error(), c.failure))) {
			t.Errorf("%s: %d rows, %v", name, table.Rows, err)
		}
	}
}
