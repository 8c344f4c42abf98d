package filemap

import (
	"strings"
	"testing"

	"github.com/fanfold/fanfold/cmd/fanfold/internal/progress"
)

func TestReplay_WarnsAboutOutputThatWasTooLargeToKeep(t *testing.T) {
	defer func(old int64) { maxKeptStdout = old }(maxKeptStdout)
	maxKeptStdout = 8 << 10 // two outputs
	dir := t.TempDir()
	run := func() (stdout, stderr string) {
		var out, errOut strings.Builder
		c := Config{Sources: []Source{{Values: []string{"a", "b", "c"}}}, Out: &out, Err: &errOut}
		r := &runner{Config: c, display: progress.New(&errOut)}
		must := func(err error) {
			t.Helper()
			if err != nil {
				t.Fatal(err)
			}
		}
		var err error
		r.in, err = c.inputs(t.Context())
		must(err)
		r.journal, err = openJournal(dir, false)
		must(err)
		r.shared = r.watchShared()
		must(r.check(t.Context()))
		must(r.replay())
		for _, in := range r.in.pending() {
			file, err := r.journal.spool()
			must(err)
			_, err = file.WriteString(in.String())
			must(err)
			must(r.succeed(in, &record{}, file))
		}
		must(r.journal.close(false))
		return out.String(), errOut.String()
	}
	if stdout, stderr := run(); stdout != "abc" || stderr != "" {
		t.Errorf("first run: %q, %q", stdout, stderr)
	}
	if stdout, stderr := run(); stdout != "ab" || !strings.Contains(stderr, "standard output lacks what 1 inputs printed") {
		t.Errorf("second run: %q, %q", stdout, stderr)
	}
}
