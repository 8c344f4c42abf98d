package queues

import "github.com/fanfold/fanfold/fsm/kernel"

// knownQueue finds the queue that an operator names. A name that nothing has used is a mistake more often
// than a wish.
func (t Tx) knownQueue(namespace, name string) (*kernel.Queue, *kernel.Refusal) {
	if q := t.M.FindQueue(namespace, name); q != nil {
		return q, nil
	}
	return nil, kernel.Refuse(kernel.CodeNotFound, "there is no queue %q in namespace %q: no job or worker has used it yet; `fanfold queue list` lists the queues, and `fanfold queue set` creates one", kernel.Truncate(name, 64), kernel.Truncate(namespace, 64))
}
