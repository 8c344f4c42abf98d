package backup

import "errors"

// Response headers of a node's GET /backup.
const (
	ClusterHeader = "Fanfold-Cluster"
	NodeHeader    = "Fanfold-Node"
	IndexHeader   = "Fanfold-Index" // the node's applied index when the response began
)

// ErrLogCut means that the requested entries have been compacted out of the node's log.
var ErrLogCut = errors.New("this node's log does not go back that far")
