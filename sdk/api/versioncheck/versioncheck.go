// Package versioncheck (SDK plumbing) keeps a request from changing its meaning between releases.
//
// A node rejects a call that it does not know, but it ignores an unknown field: a job would run
// without its signal, or a filtered list would contain all jobs. Two checks prevent that. A client
// does not call a node whose binary is older than [MinVersion], and a node does not accept a field
// of [Fields] before the cluster has its version.
package versioncheck

import (
	"errors"
	"fmt"

	"connectrpc.com/connect"

	apiv1 "github.com/fanfold/fanfold/sdk/api/v1"
)

// MinVersion is the cluster version that a node's binary must support, that of release 0.9.
const MinVersion = 11

// Stated reports whether a status says which binary has sent it. The reduced one that a removed
// node gets does not. Release 0.1 names only its release.
func Stated(status *apiv1.ClusterStatusResponse) bool {
	return status.GetNewestVersion() > 0 || status.GetVersion() != ""
}

// Node returns a CONFLICT error if the sender of a status is too old for this client. It ignores
// the cluster's version, so that a client can read old data and finish its upgrade.
func Node(status *apiv1.ClusterStatusResponse) error {
	if !Stated(status) || status.GetNewestVersion() >= MinVersion {
		return nil
	}
	text := fmt.Sprintf("node %s runs a release before 0.9, which this client does not support: "+
		"upgrade the nodes first", status.GetNodeId())
	rejection := connect.NewError(connect.CodeFailedPrecondition, errors.New(text))
	if detail, err := connect.NewErrorDetail(&apiv1.ErrorInfo{Code: "CONFLICT", Message: text}); err == nil {
		rejection.AddDetail(detail)
	}
	return rejection
}
