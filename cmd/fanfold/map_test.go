package main

import (
	"testing"

	"github.com/fanfold/fanfold/cmd/fanfold/internal/runcmd"
)

func TestParseJobs(t *testing.T) {
	for text, want := range map[string]int{
		"3": 3, "50%": 4, "1%": 1, "200%": 16, "+2": 10, "-1": 7, "-9": 1, "0": 0, "0%": 0, "-5%": 0, "many": 0, "10001": 0,
	} {
		if got, err := runcmd.ParseJobs(text, 8, false); got != want || (err != nil) != (want == 0) {
			t.Errorf("-j %s with 8 CPUs: %d, %v; want %d", text, got, err, want)
		}
	}
}
