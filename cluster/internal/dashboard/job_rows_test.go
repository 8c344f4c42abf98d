package dashboard

import (
	"testing"

	apiv1 "github.com/fanfold/fanfold/sdk/api/v1"
)

func TestFailingAttempt_IsThatOfAFunctionsStep(t *testing.T) {
	step := &apiv1.Attempt{Round: 1, Number: 4, ErrorMessage: "overloaded"}
	for name, c := range map[string]struct {
		last *apiv1.Attempt
		want uint32
	}{
		"passed on":     {last: &apiv1.Attempt{Round: 1, Number: 1, ErrorMessage: "agent: overloaded"}, want: 4},
		"next attempt":  {last: &apiv1.Attempt{Round: 1, Number: 5, ErrorMessage: "overloaded"}, want: 5},
		"another error": {last: &apiv1.Attempt{Round: 1, Number: 1, ErrorMessage: "declined"}, want: 1},
		"retried job":   {last: &apiv1.Attempt{Round: 2, Number: 1, ErrorMessage: "overloaded"}, want: 1},
	} {
		if got := failingAttempt([]*apiv1.Attempt{step, c.last}).GetNumber(); got != c.want {
			t.Errorf("%s: attempt %d, want %d", name, got, c.want)
		}
	}
}
