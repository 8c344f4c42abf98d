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

func TestJobShow_ListsTheNoticesOfTasksAndOfTheOutput(t *testing.T) {
	t.Setenv(data.AddressVariable, t.TempDir())
	p := newPlot(t, startListeningNode(t), "")
	limit := data.NewParam[int]("limit")
	written := lineCount(func(ctx context.Context) { _, _ = limit.Get(ctx) }).Written(data.AsJSONLines)
	client := p.client()
	defer p.work(client, written)()
	p.must(os.WriteFile(p.path("in"), []byte("caf\xe9\n"), 0o644))
	job, err := written.Submit(p.ctx, client, data.Lines(p.path("in")).To(p.path("out")))
	p.must(err)
	_, err = job.Await(p.ctx)
	p.must(err)

	var shown lockedBuffer
	args := p.arguments("job show --address $NODE --namespace $SPACE " + job.ID())
	code := run(p.ctx, args, strings.NewReader(""), &shown, &shown)
	for _, want := range []string{`notice +parameter limit: `, `notice +jsonl output: Row.Key .* \(count 1\)`} {
		if code != 0 || !regexp.MustCompile(want).MatchString(shown.String()) {
			t.Errorf("exit code %d, and no match for %s in:\n%s", code, want, shown.String())
		}
	}
}
