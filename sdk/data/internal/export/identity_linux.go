package export

import (
	"fmt"
	"os"

	"golang.org/x/sys/unix"
)

// birth returns when a file was created, or "" if the file system does not say.
func birth(file *os.File) string {
	var stat unix.Statx_t
	err := unix.Statx(int(file.Fd()), "", unix.AT_EMPTY_PATH, unix.STATX_BTIME, &stat)
	if err != nil || stat.Mask&unix.STATX_BTIME == 0 {
		return ""
	}
	return fmt.Sprintf("@%d.%09d", stat.Btime.Sec, stat.Btime.Nsec)
}
