// Package conformance tests workers and clients in any language against real nodes.
// Each scenario is written once, and reaches an SDK through a small program, its driver. The tests
// skip without the flag -fanfold. docs/internals/conformance.md describes the drivers' protocol.
package conformance
