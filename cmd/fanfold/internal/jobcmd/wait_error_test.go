package jobcmd

import (
	"errors"
	"testing"

	"github.com/fanfold/fanfold/cmd/fanfold/internal/exit"
)

func TestWaitFailed_NeverAdvisesToRepeatTheCommand(t *testing.T) {
	const continues = "the job continues, so do not submit it again; " +
		"`fanfold job result J --wait --namespace shop` prints its result"
	for _, test := range []struct {
		code               exit.Code
		text               string
		wantText, wantHint string
	}{
		{code: exit.Unavailable, text: "no leader; try again", wantText: "stopped waiting: no leader", wantHint: continues},
		{code: exit.Denied, text: "revoked", wantText: "stopped waiting: revoked", wantHint: continues},
		{code: exit.JobFailed, text: "job J failed: try again", wantText: "job J failed: try again", wantHint: "hint"},
	} {
		err := waitFailed(exit.With(test.code, "hint", errors.New(test.text)), jobContinues("shop", "J"))
		code, hint := exit.Of(err)
		if code != test.code {
			t.Errorf("%s: got the exit code %d, want %d", test.text, code, test.code)
		}
		if err.Error() != test.wantText {
			t.Errorf("got the error %q, want %q", err, test.wantText)
		}
		if hint != test.wantHint {
			t.Errorf("%s: got the hint %q, want %q", test.text, hint, test.wantHint)
		}
	}
}
