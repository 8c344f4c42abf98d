//go:build full

package checks_test

import (
	"encoding/json"
	"regexp"
	"slices"
	"strings"
	"testing"
)

// series are the names of metrics in a text.
var series = regexp.MustCompile(`\bfanfold_[a-z_]+`)

// TestDeploy_RulesAndDashboardNameWhatIsServed: cluster/internal/metrics holds the page to what is
// served.
func TestDeploy_RulesAndDashboardNameWhatIsServed(t *testing.T) {
	page := series.FindAllString(read(t, "metrics.md"), -1)
	for _, file := range []string{"deploy/fanfold-alerts.yml", "deploy/fanfold-alerts_test.yml", "deploy/fanfold-dashboard.json"} {
		names := series.FindAllString(read(t, file), -1)
		if len(names) == 0 {
			t.Errorf("%s names no metric: the test has lost them", file)
		}
		slices.Sort(names)
		for _, name := range slices.Compact(names) {
			if !slices.Contains(page, strings.TrimSuffix(name, "_bucket")) { // a histogram's series
				t.Errorf("%s asks for %s, which docs/metrics.md does not have", file, name)
			}
		}
	}
}

// TestDeploy_EachAlertIsExplainedAndTested: who is woken by an alert finds what to do.
func TestDeploy_EachAlertIsExplainedAndTested(t *testing.T) {
	rules := strings.Split(read(t, "deploy/fanfold-alerts.yml"), "\n      - alert: ")[1:]
	tests := read(t, "deploy/fanfold-alerts_test.yml")
	var alerts []string
	for _, rule := range rules {
		name, _, _ := strings.Cut(rule, "\n")
		alerts = append(alerts, strings.ToLower(name))
		if !strings.HasSuffix(strings.TrimSpace(rule), "/docs/alerts.md#"+strings.ToLower(name)) {
			t.Errorf("%s does not lead to its section of docs/alerts.md", name)
		}
		if !strings.Contains(tests, `{alertname="`+name+`"`) {
			t.Errorf("no test of deploy/fanfold-alerts_test.yml expects %s", name)
		}
	}
	if sections := anchors(t, "docs/alerts.md")[1:]; !slices.Equal(sections, alerts) {
		t.Errorf("docs/alerts.md has the sections\n%v, the rules are\n%v", sections, alerts)
	}
}

// TestDeploy_TheDashboardImportsAsItIs: it asks for its source of data, and names none.
func TestDeploy_TheDashboardImportsAsItIs(t *testing.T) {
	var d struct {
		Title  string
		Inputs []any `json:"__inputs"`
		Panels []struct {
			ID         int
			Type       string
			Title      string
			Datasource struct{ UID string }
			Targets    []struct{ Expr string }
		}
	}
	if err := json.Unmarshal([]byte(read(t, "deploy/fanfold-dashboard.json")), &d); err != nil {
		t.Fatal(err)
	}
	if d.Title == "" || len(d.Inputs) > 0 || len(d.Panels) == 0 {
		t.Errorf("title %q, %d inputs, %d panels", d.Title, len(d.Inputs), len(d.Panels))
	}
	ids := map[int]bool{}
	for _, p := range d.Panels {
		if ids[p.ID] {
			t.Errorf("two panels have the id %d", p.ID)
		}
		ids[p.ID] = true
		if p.Type != "row" && (p.Datasource.UID != "${datasource}" || len(p.Targets) == 0) {
			t.Errorf("panel %q: source %q, %d queries", p.Title, p.Datasource.UID, len(p.Targets))
		}
	}
}
