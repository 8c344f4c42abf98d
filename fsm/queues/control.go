package queues

import "github.com/fanfold/fanfold/fsm/kernel"

// knownQueue returns the queue that an operator's command names. It rejects an unknown name instead
// of creating the queue, because such a name is usually a typo.
func (t Tx) knownQueue(namespace, name string) (*kernel.Queue, *kernel.Refusal) {
	if q := t.M.FindQueue(namespace, name); q != nil {
		return q, nil
	}
	return nil, kernel.Refuse(kernel.CodeNotFound, "there is no queue %q in namespace %q: no job or worker has used it yet; `fanfold queue list` lists the queues, and `fanfold queue set` creates one", kernel.Truncate(name, 64), kernel.Truncate(namespace, 64))
}
