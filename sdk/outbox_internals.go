package sdk

// CompensationOption returns what a compensation inherits if it is declared in one call with its
// task: the queue, so that the same workers serve it, the priority and the timeout. Options such as
// NoRetry, AtMostOnce and QueueWait would make it give up, and leave the effect.
func (internals) CompensationOption(task Registrable) TaskOption {
	from := task.definition().(*taskDef).options
	return AnyOption(func(s *settings) {
		s.options.Queue = from.Queue
		s.options.Priority = from.Priority
		s.options.TimeoutMS = from.TimeoutMS
	})
}
