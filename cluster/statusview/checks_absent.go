package statusview

// The reasons that may follow the ID of a peer, after a space, in a status's absent_founders.
const (
	AbsentOtherSecret  = "(which has another secret)"
	AbsentOtherList    = "(which has another list of hosts)"
	AbsentOtherClock   = "(whose clock differs)"
	AbsentOtherCluster = "(which leads to an unlisted cluster)"
)
