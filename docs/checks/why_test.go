//go:build full

package checks_test

import (
	"regexp"
	"slices"
	"testing"
)

// painRow finds the rows of sdk/sdktest.TestPains.
var painRow = regexp.MustCompile(`(?m)^\t\{(\d+), "[^"]+", \w+\},$`)

// pain finds the headings of the page.
var pain = regexp.MustCompile(`(?m)^### (\d+)\. `)

// TestWhy_EachPainHasItsScenario: what the page calls impossible is tried, and what is tried is on the page.
func TestWhy_EachPainHasItsScenario(t *testing.T) {
	tried := numbers(painRow, read(t, "../sdk/sdktest/pains_test.go"))
	said := numbers(pain, read(t, "internals/rationale.md"))
	if len(said) == 0 || !slices.Equal(said, tried) {
		t.Errorf("the page has the pains %v, the scenarios are for %v", said, tried)
	}
}

// numbers are those that the pattern's group finds, each once.
func numbers(pattern *regexp.Regexp, text string) (all []string) {
	for _, m := range pattern.FindAllStringSubmatch(text, -1) {
		if !slices.Contains(all, m[1]) {
			all = append(all, m[1])
		}
	}
	return all
}
