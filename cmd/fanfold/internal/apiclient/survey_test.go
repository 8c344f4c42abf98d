package apiclient

import (
	"errors"
	"testing"

	"connectrpc.com/connect"
)

func TestForeign_AWrongClockIsNotAnotherCluster(t *testing.T) {
	for message, wantForeign := range map[string]bool{
		"it has another secret": true,
		"one side has a wrong clock: node a issued its certificate at 2030-01-03T00:00:00Z":    false,
		"the caller has another secret than this node, or a wrong clock":                       false, // release 0.8
		"the certificate of node a is not valid before 2030-01-03T00:00:00Z: check the clocks": false,
	} {
		rejection := connect.NewError(connect.CodeUnauthenticated, errors.New(message))
		why := Survey{Cluster: "1"}.Foreign(MemberProbe{Err: rejection})
		if (why != "") != wantForeign {
			t.Errorf("%s: got %q, want another cluster: %t", message, why, wantForeign)
		}
	}
}
