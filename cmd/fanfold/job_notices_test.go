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
	written := lineCount(func(context.Context) {}).Written(data.AsJSONLines)
	client := p.client()
	defer p.work(client, written)()
	p.must(os.WriteFile(p.path("in"), []byte("a\n"), 0o644))
	p.must(os.Mkdir(p.path("out"), 0o755))
	p.must(os.WriteFile(p.path("out/part-00007.jsonl.bak"), []byte("{}\n"), 0o644))
	job, err := written.Submit(p.ctx, client, data.Lines(p.path("in")).To(p.path("out")))
	p.must(err)
	_, err = job.Await(p.ctx)
	p.must(err)

	var shown lockedBuffer
	args := p.arguments("job show --address $NODE --namespace $SPACE " + job.ID())
	code := run(p.ctx, args, strings.NewReader(""), &shown, &shown)
	const want = `notice +output: other data files stay .*jsonl.bak`
	if code != 0 || !regexp.MustCompile(want).MatchString(shown.String()) {
		t.Errorf("exit code %d, and no match for %s in:\n%s", code, want, shown.String())
	}
}
