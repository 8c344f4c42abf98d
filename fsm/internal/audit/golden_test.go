package audit

import (
	"testing"

	"github.com/fanfold/fanfold/fsm/internal/golden"
)

func TestGolden_Records(t *testing.T) {
	x := &Event{Place: Place{7, 1}, AtMS: 300, dueMS: 4, Who: "ci", Certificate: "alice", From: "10.0.0.1:5",
		Call: "PauseQueue", Namespace: "eu", What: "queue=mail"}
	golden.Test(t, []golden.Record{
		{Name: "deed", Encode: x.encode, Decode: func(b []byte) any { return decodeEvent(Place{7, 1}, b) }, Want: x},
	})
}
