package claim

import (
	"slices"
	"strings"
)

// Scope is the set of parts that an export replaces.
type Scope struct {
	// Format is the parts' extension. Only release 0.9 compares it: a destination has one format.
	Format string `json:"format"`
	// Dirs are sorted, and end with a slash, so day=1/ is no prefix of day=10/. The destination
	// itself is "".
	Dirs []string `json:"dirs"`
	// Recursive includes all directories below them.
	Recursive bool `json:"recursive,omitempty"`
}

// Overlaps reports whether a part can be in both scopes.
func (s Scope) Overlaps(other Scope) bool {
	return slices.ContainsFunc(other.Dirs, s.Contains) || slices.ContainsFunc(s.Dirs, other.Contains)
}

// Contains reports whether the scope has a directory.
func (s Scope) Contains(dir string) bool {
	if s.Recursive {
		return slices.ContainsFunc(s.Dirs, func(top string) bool { return strings.HasPrefix(dir, top) })
	}
	_, found := slices.BinarySearch(s.Dirs, dir)
	return found
}
