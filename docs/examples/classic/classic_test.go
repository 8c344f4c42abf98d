//go:build full

package main

import (
	"os"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/google/go-cmp/cmp"

	"github.com/fanfold/fanfold/sdk"
	"github.com/fanfold/fanfold/sdk/data"
	"github.com/fanfold/fanfold/sdk/sdktest"
)

// DuckDB has written testdata at scale 1; see inputs.sql. The nightly tier runs larger jobs, on
// processes that fail, in sdk/data/s3.TestClassicJobs.
func TestJobs_EqualTheAnswersOfDuckDB(t *testing.T) {
	t.Setenv(data.AddressVariable, t.TempDir())
	synctest.Test(t, func(t *testing.T) {
		c := sdktest.NewCluster(t, 1)
		c.StartWorker(sdk.WorkerConfig{Slots: 2}, units...)
		var out strings.Builder
		r := runner{ctx: t.Context(), client: c.Client(), input: "testdata", output: t.TempDir(), out: &out}
		for name, job := range r.jobs() {
			want, err := os.ReadFile("testdata/" + name + ".answer")
			if err != nil || len(want) == 0 {
				t.Fatalf("%s has no answer: %v", name, err)
			}
			out.Reset()
			if err := job(); err != nil {
				t.Errorf("%s: %v", name, err)
			} else if diff := cmp.Diff(string(want), out.String()); diff != "" {
				t.Errorf("%s: %s", name, diff)
			}
		}
	})
}
