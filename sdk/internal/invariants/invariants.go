// Package invariants has a setting of package sdktest that only the SDK's own tests may change.
package invariants

// Skip makes package sdktest start nodes that do not check their whole state after each log entry.
// Tests of large states set it.
var Skip bool
