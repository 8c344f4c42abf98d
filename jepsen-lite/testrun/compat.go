package testrun

// Full is the former name of Nightly.
//
// Deprecated: Use Nightly. The full tier is selected by the build tag "full".
func Full() bool { return Nightly() }
