package kernel

// Space is a namespace: what its queues have together. There is one for each that a queue was ever in.
type Space struct {
	Queues []uint32 // by id, ascending
	Total  Tally    // unfinished jobs, and the bytes of all: the sum over the queues
	leases *Limit   // bounds them all together; nil: nothing does
}

// Space finds a namespace or makes it.
func (n *names) Space(name string) *Space {
	s := n.Spaces[name]
	if s == nil {
		s = new(Space)
		n.Spaces[name] = s
	}
	return s
}

// full reports whether no task of the namespace may begin.
func (s *Space) full() bool {
	return s.leases != nil && s.leases.States[""] != nil && s.leases.States[""].Held >= s.leases.N
}
