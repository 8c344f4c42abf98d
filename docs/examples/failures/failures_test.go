//go:build full

package main

import (
	"errors"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/google/go-cmp/cmp"

	"github.com/fanfold/fanfold/sdk"
	"github.com/fanfold/fanfold/sdk/sdktest"
)

func TestSumOfNumbers_LeavesOutWhatItTolerates(t *testing.T) {
	if got := sdktest.Run(t, SumOfNumbers, []string{"1", "two", "3", "four", "5"}); got != 9 {
		t.Errorf("the sum is %d, want 9", got)
	}
}

func TestSumOfNumbers_FailsBeyondThat(t *testing.T) {
	_, err := sdktest.Try(t, SumOfNumbers, []string{"one", "two", "three", "4"})
	var failed *sdk.JobError
	if !errors.As(err, &failed) || failed.Step != Parse.Name() {
		t.Errorf("three dead items of two tolerated ended with %v", err)
	}
}

func TestExplanation_ErrorsAreValues(t *testing.T) {
	got := sdktest.Run(t, Explanation, []string{"1", "two"})
	want := []string{"good: 1", `bad: strconv.Atoi: parsing "two": invalid syntax`}
	if diff := cmp.Diff(want, got); diff != "" {
		t.Error(diff)
	}
}

func TestExplanation_OfNothing(t *testing.T) {
	if got := sdktest.Run(t, Explanation, nil); len(got) != 0 {
		t.Errorf("got %q", got)
	}
}

func TestSizeOfAll_ARetryRepeatsOnlyWhatFailed(t *testing.T) {
	dir := t.TempDir()
	paths := make([]string, 20)
	for i := range paths {
		paths[i] = filepath.Join(dir, strconv.Itoa(i))
		if i%7 != 0 {
			write(t, paths[i])
		}
	}
	synctest.Test(t, func(t *testing.T) {
		c := sdktest.NewCluster(t, 1)
		c.StartWorker(sdk.WorkerConfig{}, SizeOfAll)
		job, err := SizeOfAll.Submit(t.Context(), c.Client(), paths)
		if err != nil {
			t.Fatal(err)
		}
		var failed *sdk.JobError
		if _, err := job.Await(t.Context()); !errors.As(err, &failed) || !strings.HasPrefix(failed.Message, "3 of 20 items failed") {
			t.Fatalf("with 3 files missing it ended with %v", err)
		}
		for i := 0; i < len(paths); i += 7 {
			write(t, paths[i])
		}
		if err := c.Client().Retry(t.Context(), job.ID()); err != nil {
			t.Fatal(err)
		}
		if got, err := job.Await(t.Context()); err != nil || got != 20 {
			t.Errorf("after the retry the sum is %d, %v", got, err)
		}
		attempts := 0
		for _, err := range c.Client().Attempts(t.Context(), job.ID(), sdk.AttemptFilter{Step: Size.Name()}) {
			attempts++
			if err != nil {
				t.Fatal(err)
			}
		}
		if attempts != 23 {
			t.Errorf("20 items, of which 3 were repeated, made %d attempts", attempts)
		}
	})
}

func write(t *testing.T, path string) {
	t.Helper()
	if err := os.WriteFile(path, []byte("x"), 0o600); err != nil {
		t.Fatal(err)
	}
}
