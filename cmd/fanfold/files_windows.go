package main

// OpenFilesLimit reports that the limit on open files is unknown.
func openFilesLimit() (uint64, bool) { return 0, false }
