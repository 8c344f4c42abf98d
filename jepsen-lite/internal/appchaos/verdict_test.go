package appchaos

import (
	"testing"

	"github.com/fanfold/fanfold/jepsen-lite/internal/appfault"
	"github.com/fanfold/fanfold/jepsen-lite/internal/diagnosis"
)

// A fault that most jobs meet, such as repeat, ranks last even when it is the cause.
func TestShrinkCommand_NamesEverySuspect(t *testing.T) {
	r := &run{Config: Config{App: &Application{Shrink: "shrink"}}}
	suspects := []appfault.Kind{appfault.Kill, appfault.Stall, appfault.Deploy, appfault.Repeat}
	got := r.shrinkCommand(&diagnosis.Explanation{Suspects: suspects})
	if want := "shrink --nemesis kill,stall,deploy,repeat"; got != want {
		t.Errorf("got %q, want %q", got, want)
	}
}
