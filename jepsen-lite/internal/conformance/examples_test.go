//go:build full && unix

package conformance

import (
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strings"
)

// An example is one of the manual's HTTP workers. The suite edits it as a user would: it adds
// handlers, and changes the constants at the top.
type example struct {
	file     string // in docs/examples/http
	handlers string // in drivers
	table    string // the line that begins the table of handlers
	include  string // precedes that line; a format for the quoted path of the handlers
	spread   string // follows it
	settings func(*world) map[string]any
}

var nodeExample = example{
	file: "worker.mjs", handlers: "handlers.mjs", table: "const handlers = {\n",
	include: "import added from %q;\n", spread: "...added,\n",
	settings: func(w *world) map[string]any {
		return map[string]any{
			"const slots": w.slots, "const ttlMs": w.lease.Milliseconds(), "const drainMs": w.drain.Milliseconds(),
		}
	},
}

var rubyExample = example{
	file: "worker.rb", handlers: "handlers.rb", table: "HANDLERS = {\n",
	include: "require %q\n", spread: "**Conformance::HANDLERS,\n",
	settings: func(w *world) map[string]any {
		return map[string]any{"SLOTS": w.slots, "TTL": int(w.lease.Seconds()), "DRAIN": int(w.drain.Seconds())}
	},
}

// write returns the path of the edited example.
func (e *example) write(w *world) string {
	text, err := os.ReadFile(absolute(w.T, *source, "docs/examples/http", e.file))
	w.must(err)
	before, after, ok := strings.Cut(string(text), e.table)
	if !ok {
		w.Fatalf("%s lacks the line %q", e.file, e.table)
	}
	edited := before + fmt.Sprintf(e.include, absolute(w.T, "drivers", e.handlers)) + e.table + e.spread + after
	for name, value := range e.settings(w) {
		edited = regexp.MustCompile(`(?m)^`+name+` = [\d_]+`).ReplaceAllLiteralString(edited, fmt.Sprint(name, " = ", value))
	}
	file := filepath.Join(w.TempDir(), e.file)
	w.must(os.WriteFile(file, []byte(edited), 0o600))
	return file
}
