package main

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
)

// controls maps each command to its counterpart in the dashboard: a button's action, or a page.
var controls = map[string]string{
	"job attempts": "page task", "job cancel": "job.cancel", "job list": "page jobs", "job logs": "page task",
	"job purge": "job.delete", "job result": "page job",
	"job bind": "job.bind", "job change": "job.change", "job fork": "job.fork", "job view": "page job",
	"job hold": "job.hold", "job pause": "job.pause", "job resume": "job.resume", "job set": "map.set",
	"job retry": "job.retry", "job retry-now": "job.now", "job saved": "page task", "job show": "page job",
	"job start": "job.start", "job tasks": "page job", "job watch": "page job",
	"queue drain": "queue.drain", "queue list": "page queues", "queue pause": "queue.pause",
	"queue purge": "queue.purge", "queue resume": "queue.resume",
	"queue set": "queue.set", "queue show": "page queue", "queue undrain": "queue.undrain",
	"worker list":       "page workers",
	"schedule backfill": "schedule.backfill", "schedule delete": "schedule.delete", "schedule list": "page schedules",
	"schedule pause":   "schedule.pause",
	"schedule preview": "page schedule", "schedule resume": "schedule.resume", "schedule set": "schedule.set",
	"schedule show": "page schedule", "schedule trigger": "schedule.trigger",
	"dead discard": "dead.discard", "dead groups": "page dead", "dead list": "page deadjobs",
	"dead redrives": "page dead", "dead retry": "dead.retry", "dead stop": "dead.stop",
	"limit delete": "limit.delete", "limit list": "page limits", "limit set": "limit.set",
	"batch cancel": "batch.cancel", "batch close": "batch.close", "batch create": "batch.create",
	"batch jobs": "page batch", "batch list": "page batches",
	"namespace delete": "namespace.delete", "namespace list": "page namespaces", "namespace set": "namespace.set",
	"namespace show": "page namespaces",
	"signal link":    "link.create", "signal send": "job.signal",
	"batch purge": "batch.delete", "batch reopen": "batch.reopen", "batch show": "page batch",
}

// Every command on jobs, queues, workers, schedules, dead jobs, limits, batches, namespaces and
// signals has a counterpart in the dashboard.
func TestDashboard_HasAControlForEachVerb(t *testing.T) {
	var pages strings.Builder
	files, err := filepath.Glob("../../cluster/dashboard/pages/*.html")
	if err != nil {
		t.Fatal(err)
	}
	for _, name := range files {
		text, err := os.ReadFile(name)
		if err != nil {
			t.Fatal(err)
		}
		pages.Write(text)
	}
	verbs := 0
	for _, group := range newRoot(nil, nil, nil).Commands() {
		if !strings.Contains(" job queue worker schedule dead limit batch namespace signal ", " "+group.Name()+" ") {
			continue
		}
		for _, verb := range group.Commands() {
			name := group.Name() + " " + verb.Name()
			if name == "worker exec" || name == "worker watch" { // these run a worker on the local machine
				continue
			}
			if name == "job table" { // it reads the data store, to which nodes have no access
				continue
			}
			verbs++
			if at := controls[name]; at == "" || !has(pages.String(), at) {
				t.Errorf("`fanfold %s` has no counterpart in the dashboard (%q)", name, at)
			}
		}
	}
	if verbs != len(controls) {
		t.Errorf("%d verbs were looked at, and %d are listed", verbs, len(controls))
	}
}

func has(pages, control string) bool {
	if page, ok := strings.CutPrefix(control, "page "); ok {
		return strings.Contains(pages, `{{define "`+page+`"}}`)
	}
	return strings.Contains(pages, `"`+control+`"`)
}
