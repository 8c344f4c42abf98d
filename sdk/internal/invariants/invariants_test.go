package invariants

import "testing"

// Without this, a change to the build information would silently turn the checks off everywhere.
func TestSkip_IsOffInTheProjectsTests(t *testing.T) {
	if Skip {
		t.Error("the project's tests do not check invariants")
	}
}
