package namespaces

import (
	"testing"

	"github.com/fanfold/fanfold/fsm/internal/golden"
)

func TestGolden_Records(t *testing.T) {
	x := &namespace{name: "eu", id: 7, Jobs: 1, Bytes: 2, Rate: 3, PeriodMS: 4, Slots: 5, arrival: 600,
		stage: stageJobs, dueMS: 8, cursor: golden.ID, removed: 9, found: true}
	golden.Test(t, []golden.Record{
		{Name: "namespace", Encode: x.encode, Decode: func(b []byte) any { return decodeNamespace("eu", b) }, Want: x},
	})
}
