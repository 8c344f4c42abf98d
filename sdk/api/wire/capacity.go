package wire

// Headers by which a node and its callers share the node's capacity.
const (
	// ResumeHeader marks the stream of a worker that already has a session. A node admits it when it
	// has no room for new workers.
	ResumeHeader = "Fanfold-Resume"
	// WaitersHeader, on the response of ExplainTask, is the number of clients that wait for jobs at
	// the node. Each of them asks less often the more there are.
	WaitersHeader = "Fanfold-Waiters"
)
