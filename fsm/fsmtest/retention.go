package fsmtest

// Ended returns the number of canceled jobs that the queue "default" retains.
func (l *Load) Ended() uint64 {
	return l.M.Names.Queues[l.M.Names.QueueIDs[[2]string{"default", "default"}]].Ended[2].Jobs
}
