// Package featuretest tests the features of the state machine on whole machines. Each file's name
// starts with the feature's package.
//
// These tests are not beside their features because of what that costs. If a package has both
// internal and external tests, Go compiles everything between it and its external tests again, which
// here is most of the state machine. Tests that need no machine stay in their packages.
package featuretest

import "github.com/fanfold/fanfold/fsm/fsmtest"

// jobA is the job that most tests submit.
var jobA = fsmtest.JobID("a")
