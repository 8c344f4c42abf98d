package meta

// LimitUse is the use of a fixed limit that all namespaces share.
type LimitUse struct {
	Name        string // what is counted
	Used, Limit uint64
	Namespace   string // the one that uses the most; "" if that is not tracked
}
