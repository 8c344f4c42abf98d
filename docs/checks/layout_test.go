//go:build full

package checks_test

import (
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
)

// releasedPaths are the pages that releases 0.1 and 0.2 refer users to, each with the place that
// prints its path. Those releases cannot be changed, so the pages cannot move.
var releasedPaths = map[string]string{
	"alerts.md":                              "the runbook URLs of the alert rules",
	"decisions/0039-streams-and-prefetch.md": "the documentation of both SDKs",
	"errors.md":                              "the systemd unit and the Python SDK",
	"formats.md":                             "go doc ./sdk/api/newer",
	"metrics.md":                             "go doc ./sdk",
	"operations.md":                          "the systemd unit and a node that cannot apply an entry",
	"python.md":                              "the Python SDK",
	"security.md":                            "the Kubernetes manifest",
	"upgrade.md":                             "fanfold doctor",
	"webhooks.md":                            "the API definition",
	"examples/order":                         "fanfold dev",
}

// releasedAlerts are the anchors of alerts.md that the alert rules of 0.2 link to.
var releasedAlerts = strings.Fields(`
	fanfoldnoleader fanfoldsilent fanfoldnodemissing fanfoldnodelags fanfoldnodenotready
	fanfolddiskfills fanfoldclockoff fanfoldqueuewithoutworkers fanfoldbudgetused
	fanfoldtasksdie fanfoldnotundone fanfoldworkerslost fanfoldtickslost fanfoldticksskipped
	fanfoldwebhooksfail fanfoldbackupbehind`)

func TestManual_PathsOfReleasesStillExist(t *testing.T) {
	for page, source := range releasedPaths {
		if _, err := os.Stat(filepath.Join(manual, page)); err != nil {
			t.Errorf("docs/%s must stay where it is: its path appears in %s", page, source)
		}
	}
	have := anchors(t, "docs/alerts.md")
	for _, anchor := range releasedAlerts {
		if !slices.Contains(have, anchor) {
			t.Errorf("docs/alerts.md has lost the anchor #%s, which deployed alert rules link to", anchor)
		}
	}
}

// guides returns the pages that the contents list under Getting started, Guides and Operations.
func guides(t *testing.T) (pages []string) {
	t.Helper()
	contents := read(t, "README.md")
	for _, heading := range []string{"Getting started", "Guides", "Operations"} {
		_, text, ok := strings.Cut(contents, "\n## "+heading+"\n")
		if !ok {
			t.Fatalf("docs/README.md has no section %q", heading)
		}
		text, _, _ = strings.Cut(text, "\n## ")
		for _, m := range link.FindAllStringSubmatch(text, -1) {
			if !strings.HasPrefix(m[1], "reference/") {
				pages = append(pages, m[1])
			}
		}
	}
	return pages
}

func TestManual_ContentsListEveryGuide(t *testing.T) {
	pages := guides(t)
	for _, page := range files(t, ".md") {
		page = strings.TrimPrefix(page, "docs/")
		if strings.HasPrefix(page, "guides/") && !slices.Contains(pages, page) {
			t.Errorf("docs/README.md does not list %s under Guides", page)
		}
	}
}

// Readers search with the terms that they know from other systems. Each term must appear both in
// the page that explains it and in that page's row of the contents.
func TestManual_StandardTermsLeadToTheirPage(t *testing.T) {
	contents := strings.Split(strings.ToLower(read(t, "README.md")), "\n")
	for page, terms := range map[string][]string{
		"guides/child-workflows.md": {"child workflow"},
		"guides/loops.md":           {"continue-as-new"},
		"guides/queues.md":          {"backpressure", "retention"},
		"guides/rate-limits.md":     {"rate limit", "tenant", "priorities"},
		"guides/retries.md":         {"dead-letter", "backoff"},
		"guides/sagas.md":           {"saga", "compensation"},
		"guides/schedules.md":       {"cron"},
		"guides/signals.md":         {"signal-with-start"},
		"guides/tasks.md":           {"idempotency"},
		"guides/workers.md":         {"graceful shutdown", "SIGTERM"},
		"guides/workflows.md":       {"chain", "fan-out", "fan-in"},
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
			if !slices.ContainsFunc(contents, func(row string) bool {
				return strings.Contains(row, "]("+page+")") && strings.Contains(row, lower)
			}) {
				t.Errorf("the row of %s in docs/README.md does not mention %q", page, term)
			}
		}
	}
}
