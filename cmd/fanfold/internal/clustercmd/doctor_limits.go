package clustercmd

import (
	"fmt"

	"github.com/fanfold/fanfold/sdk/api/v1"
)

// limitWarningPercent is the use of a cluster-wide limit from which doctor warns.
const limitWarningPercent = 80

// CheckSharedLimits reports the cluster-wide limits that are reached or close.
func CheckSharedLimits(s *apiv1.ClusterStatusResponse) (all []Finding) {
	for _, l := range s.GetSharedLimits() {
		if l.GetUsed()*100 < l.GetLimit()*limitWarningPercent {
			continue
		}
		says := fmt.Sprintf("the cluster has %d, and the limit is %d", l.GetUsed(), l.GetLimit())
		if l.GetNamespace() != "" {
			says += "; namespace " + l.GetNamespace() + " has the most"
		}
		all = append(all, Finding{l.GetName(), Warn, says, "find what creates them; see docs/reference/limits.md#shared-limits"})
	}
	return all
}
