// Package invariants decides whether the nodes of sdktest check their whole state after each log
// entry. That finds bugs of Fanfold, not of an application, and makes a test many times slower.
package invariants

import "runtime/debug"

// Skip turns the checks off. It starts as false only in Fanfold's own tests, of which those with
// large states set it.
var Skip = !isOwnTest()

func isOwnTest() bool {
	build, ok := debug.ReadBuildInfo()
	return ok && build.Main.Path == "github.com/fanfold/fanfold"
}
