//go:build !unix

package filemap

import "os"

// signalOf: there are none.
func signalOf(*os.ProcessState) int { return 0 }

// fileID is not available here, so a resumed run always replays earlier output.
func fileID(os.FileInfo) string { return "" }
