// Package dag represents workflows as values: directed acyclic graphs of steps, and the JSON values
// and lists that flow between them.
//
// The package is part of the replicated state machine, so every replica must compute the same
// results, including error messages, from the same bytes. It uses no clock, disk or goroutines, and
// imports only the standard library.
//
// The main types are:
//
//   - [Builder] creates a [Graph] and reports all its problems at once. [Encode] and [Decode]
//     convert to and from the canonical stored form. [Parse] and [Graph.String] use a two-line text
//     form for tests and documentation.
//   - [Graph.Release] finds the steps that become runnable when one is done, in O(out-degree).
//   - [Tree] is the shape of a fold: the children and parent of each node.
//   - [List] iterates over a list expression with a small, storable [Cursor], so that a map over a
//     million items in a 64 MiB document never holds them in memory. [Render] writes the value of
//     any [Expr].
//   - [As] describes the Go type of a value, so that a condition sees what a task would decode.
//   - [Retry] is a retry policy in integers, so that every machine computes the same delay.
//
// The package knows nothing of task state, leases or time. Package fsm holds those, and asks this
// package what they imply for the graph.
//
// A Graph is immutable and safe for concurrent use. A List is not safe for concurrent use.
//
//	b := dag.NewBuilder("wordcount")
//	splits := b.Task("plan", dag.Step{Task: "wc.plan", Input: dag.Input()})
//	counts := b.Map("count", dag.Step{Task: "wc.count", Input: splits})
//	b.Output(b.Fold("merge", dag.Step{Task: "wc.merge", Input: counts}))
//	g, err := b.Build()
package dag
