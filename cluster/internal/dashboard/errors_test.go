package dashboard

import (
	"testing"

	apiv1 "github.com/fanfold/fanfold/sdk/api/v1"
)

func TestErrors_RetriesAndFailuresOfOneErrorShareARow(t *testing.T) {
	groups := mergeErrors(
		[]*apiv1.DeadGroup{{Fingerprint: "a", Jobs: 2, FirstMs: 20, LastMs: 30}},
		[]*apiv1.RetryGroup{{Fingerprint: "snoozed", Count: 1}, {Fingerprint: "a", Count: 3, FirstMs: 10, LastMs: 25}},
	)
	if len(groups) != 2 {
		t.Fatalf("%d groups", len(groups))
	}
	if g := groups[0]; g.size() != 5 || g.FirstMS != 10 || g.LastMS != 30 {
		t.Errorf("%+v", g)
	}
}
