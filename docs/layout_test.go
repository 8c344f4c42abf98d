package docs_test

import (
	"os"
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
		if _, err := os.Stat(page); err != nil {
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
