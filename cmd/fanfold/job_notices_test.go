//go:build unix

package main

import (
	"context"
	"os"
	"regexp"
	"strings"
	"testing"

	"github.com/fanfold/fanfold/sdk/data"
)

func TestJobShow_ListsTheNoticesOfTheOutput(t *testing.T) {
	t.Setenv(data.AddressVariable, t.TempDir())
	p := newPlot(t, startListeningNode(t), "")
	type row struct{ Day, Line string }
	written := data.Map("days", func(_ context.Context, line string, emit func(row)) error {
		emit(row{Day: "2", Line: line})
		return nil
	}).ReplacedRows(data.AsJSONLines, "Day")
	client := p.client()
	defer p.work(client, written)()
	p.must(os.WriteFile(p.path("in"), []byte("a\n"), 0o644))
	p.must(os.MkdirAll(p.path("out/Day=1"), 0o755))
	p.must(os.WriteFile(p.path("out/Day=1/.new-part-00000.jsonl-00"), nil, 0o644)) // a failed export's marker
	job, err := written.Submit(p.ctx, client, data.Lines(p.path("in")).To(p.path("out")).Replacing("2"))
	p.must(err)
	_, err = job.Await(p.ctx)
	p.must(err)

	var shown lockedBuffer
	args := p.arguments("job show --address $NODE --namespace $SPACE " + job.ID())
	code := run(p.ctx, args, strings.NewReader(""), &shown, &shown)
	const want = `notice +output: _SUCCESS is not written, .*Day=1`
	if code != 0 || !regexp.MustCompile(want).MatchString(shown.String()) {
		t.Errorf("exit code %d, and no match for %s in:\n%s", code, want, shown.String())
	}
}
