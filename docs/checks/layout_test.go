//go:build full

package checks_test

import (
	"maps"
	"os"
	"path"
	"path/filepath"
	"slices"
	"strings"
	"testing"
)

// releasedPaths are the pages and sections that 0.9 and later releases refer users to, each with a
// place that prints its path. A release cannot be changed, so a page that moves must leave a
// pointer behind.
var releasedPaths = map[string]string{
	"alerts.md":           "the runbook URLs of the alert rules",
	"errors.md":           "the systemd unit and the Python SDK",
	"examples/order":      "fanfold dev",
	"formats.md":          "go doc ./sdk/api/versioncheck",
	"guides/embedding.md": "the errors of an embedded node",
	"guides/functions.md": "go doc ./sdk/durable",
	"metrics.md":          "go doc ./sdk",
	"migrate/celery.md":   "the errors of the Python SDK",
	"migrate/hangfire.md": "the .NET SDK",
	"operations.md":       "the systemd unit and a node that cannot apply an entry",
	"python.md":           "the Python SDK",
	"reference/graphs.md": "the TypeScript SDK",
	"release-notes.md":    "the description of each release",
	"security.md":         "the Kubernetes manifest",
	"upgrade-older.md":    "a cluster below version 11",
	"upgrade.md":          "fanfold doctor",
	"webhooks.md":         "the API definition",

	"backup.md#a-damaged-data-directory":               "a node that finds damaged data",
	"backup.md#a-restored-node-is-blocked":             "a node that finds another cluster",
	"backup.md#recovering-from-the-loss-of-a-majority": "fanfold doctor",
	"deploy/README.md#scaling":                         "the Kubernetes manifest",
	"migrate/celery.md#base-classes":                   "the errors of the Python SDK",
	"operations.md#disk-space":                         "fanfold doctor",
	"reference/limits.md#shared-limits":                "fanfold doctor",
	"security.md#changing-the-secret":                  "the command that creates a secret",
	"security.md#evicting-a-compromised-machine":       "the command that removes a node",
	"security.md#the-cluster-secret":                   "a node that lacks its secret",
}

// citedPages are further pages that the comments and examples of releases name.
var citedPages = strings.Fields(`
	decisions/disk-loss.md decisions/log-replication.md decisions/map-completion.md
	decisions/process-tuning.md decisions/queue-storage.md decisions/raft-log-format.md
	decisions/record-encoding.md decisions/state-store-writes.md decisions/streams-and-prefetch.md
	internals/conformance.md internals/quarantine.md internals/raft.md internals/rationale.md
	internals/records.md internals/scheduling.md internals/sessions.md internals/state-machine.md
	internals/testing.md migrate/bullmq.md migrate/river.md migrate/sidekiq.md namespaces.md
	reference/commands.md reference/guarantees.md reference/monitoring.md tutorial.md`)

// releasedAlerts are the anchors of alerts.md that released alert rules link to.
var releasedAlerts = strings.Fields(`
	fanfoldbackupbehind fanfoldbudgetused fanfoldcallersrejected fanfoldcertificateexpires fanfoldclockoff
	fanfolddiskfills fanfolddiskslow fanfoldinternalerror fanfoldjobsheld fanfoldjobsrejected
	fanfoldnodelags fanfoldnodemissing fanfoldnodenotready fanfoldnoleader fanfoldnotundone fanfoldproblem
	fanfoldqueuewithoutworkers fanfoldsilent fanfoldstatemismatch fanfoldtasksdie fanfoldtickslost
	fanfoldticksskipped fanfoldtokenexpires fanfoldwebhooksfail fanfoldworkerslost`)

func TestManual_PathsOfReleasesStillExist(t *testing.T) {
	check := func(target, source string) {
		page, anchor, _ := strings.Cut(target, "#")
		if _, err := os.Stat(filepath.Join(manual, page)); err != nil {
			t.Errorf("docs/%s must stay where it is: its path appears in %s", page, source)
		} else if anchor != "" && !slices.Contains(anchors(t, "docs/"+page), anchor) {
			t.Errorf("docs/%s has lost the anchor #%s, which appears in %s", page, anchor, source)
		}
	}
	for target, source := range releasedPaths {
		check(target, source)
	}
	for _, page := range citedPages {
		check(page, "released source code")
	}
	for _, anchor := range releasedAlerts {
		check("alerts.md#"+anchor, "deployed alert rules")
	}
}

// userContents are the pages that list the manual for users: the guides, and the reference.
var userContents = []string{"README.md", "reference/README.md"}

// listings returns the lines of some pages by the pages that they link to. All paths are relative
// to the manual.
func listings(t *testing.T, contents ...string) map[string]string {
	t.Helper()
	lines := map[string]string{}
	for _, from := range contents {
		for line := range strings.Lines(read(t, from)) {
			for _, m := range link.FindAllStringSubmatch(line, -1) {
				if target, _, _ := strings.Cut(m[1], "#"); path.Ext(target) == ".md" {
					lines[path.Join(path.Dir(from), target)] += line
				}
			}
		}
	}
	return lines
}

// guides returns the pages for users, except for the reference and the migration guides.
func guides(t *testing.T) []string {
	t.Helper()
	pages := slices.Sorted(maps.Keys(listings(t, userContents...)))
	return slices.DeleteFunc(pages, func(page string) bool {
		return path.Dir(page) == "reference" || path.Dir(page) == "migrate"
	})
}

func TestManual_EveryPageIsInItsContents(t *testing.T) {
	for _, file := range files(t, ".md") {
		page, inManual := strings.CutPrefix(file, "docs/")
		if !inManual || page == "README.md" || strings.HasPrefix(read(t, page), "This page has moved to ") {
			continue
		}
		contents := userContents
		switch {
		case path.Dir(page) == "internals", page == "formats.md", page == "decisions/README.md":
			contents = []string{"CONTRIBUTING.md"}
		case path.Dir(page) == "decisions":
			contents = []string{"decisions/README.md"}
		}
		if listings(t, contents...)[page] == "" {
			t.Errorf("%s is not listed in docs/%s", file, strings.Join(contents, " or docs/"))
		}
	}
}

// Readers search with the terms that they know from other systems. Each term must appear both in
// the page that explains it and in that page's row of the contents.
func TestManual_StandardTermsLeadToTheirPage(t *testing.T) {
	contents := listings(t, userContents...)
	for page, terms := range map[string][]string{
		"guides/child-workflows.md": {"child workflow"},
		"guides/queues.md":          {"backpressure", "retention"},
		"guides/rate-limits.md":     {"rate limit", "tenant", "priorities"},
		"guides/retries.md":         {"dead-letter", "backoff", "timeout"},
		"guides/sagas.md":           {"saga", "compensation"},
		"guides/schedules.md":       {"cron"},
		"guides/signals.md":         {"signal-with-start"},
		"guides/tasks.md":           {"idempotency"},
		"guides/workers.md":         {"graceful shutdown", "SIGTERM"},
		"guides/workflows.md":       {"chain", "fan-out", "fan-in", "continue-as-new"},
		"high-availability.md":      {"high availability", "failover"},
		"namespaces.md":             {"quota"},
		"security.md":               {"authentication", "mTLS", "RBAC", "SSO", "audit log"},
		"upgrade.md":                {"rolling upgrade"},
	} {
		text := strings.ToLower(read(t, page))
		for _, term := range terms {
			lower := strings.ToLower(term)
			if !strings.Contains(text, lower) {
				t.Errorf("docs/%s does not mention %q", page, term)
			}
			if !strings.Contains(strings.ToLower(contents[page]), lower) {
				t.Errorf("the row of %s in the contents does not mention %q", page, term)
			}
		}
	}
}
