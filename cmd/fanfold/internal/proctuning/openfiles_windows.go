package proctuning

// OpenFilesLimit reports that the limit on open files is unknown.
func OpenFilesLimit() (uint64, bool) { return 0, false }
