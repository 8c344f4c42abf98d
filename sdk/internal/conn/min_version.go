package conn

import (
	apiv1 "github.com/fanfold/fanfold/sdk/api/v1"
	"github.com/fanfold/fanfold/sdk/api/versioncheck"
)

// noteVersion records whether a node is too old for this client. The router asks every node for its
// status before it uses it, so the check costs no call of its own.
func (r *Router) noteVersion(base string, status *apiv1.ClusterStatusResponse) {
	if versioncheck.Node(status) != nil {
		r.tooOld.Store(base, status)
	} else {
		r.tooOld.Delete(base)
	}
}

// checkVersion returns the error for a call to a node that is too old, and might ignore a part of
// it. The next call then asks again, because the node may have been upgraded.
func (r *Router) checkVersion(base string) error {
	status, old := r.tooOld.Load(base)
	if !old {
		return nil
	}
	r.Forget(base)
	return versioncheck.Node(status.(*apiv1.ClusterStatusResponse))
}
