// Package inject implements fault injection inside a node's process. It has code
// only with the chaos build tag, so release binaries do not contain it.
//
// The server does not know of this package. It wraps the dependencies in cluster.Config: the state
// store's file system, the Raft log and stable stores, the wall clock, the API listener, and a hook
// that runs after each operation of the state machine.
package inject
