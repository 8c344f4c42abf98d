//go:build !unix

package filemap

import "os"

// signalOf returns 0, because this system has no signals.
func signalOf(*os.ProcessState) int { return 0 }

// fileID returns "", because this system has no file IDs. A resumed run therefore always replays
// earlier output.
func fileID(os.FileInfo) string { return "" }

// shareFile returns the file itself, because this system cannot tell who still has it open.
func shareFile(file *os.File) (shared *os.File, inUse func() bool, err error) {
	return file, func() bool { return false }, nil
}
