package clustercmd

import (
	"fmt"

	apiv1 "github.com/fanfold/fanfold/sdk/api/v1"
)

// CheckStreams reports a node that is near its limit on streams and long polls. One kind of caller
// is rejected from seven eighths of the limit.
func CheckStreams(s *apiv1.ClusterStatusResponse) []Finding {
	c := s.GetConnections()
	if c.GetOpen() <= c.GetLimit()/4*3 {
		return nil
	}
	f := Finding{"streams of " + s.GetNodeId(), Warn,
		fmt.Sprintf("%d workers and waiting clients, of at most %d; %d were rejected", c.GetOpen(), c.GetLimit(), c.GetRefused()),
		"run fewer workers with more slots, or raise the nodes' limits on open files and memory"}
	if c.GetRefused() > 0 {
		f.Result = Fail
	}
	return []Finding{f}
}
