//go:build !linux

package streaming

import "os"

// enlarge does nothing, because only Linux can resize a pipe.
func enlarge(*os.File) {}
