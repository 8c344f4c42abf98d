//go:build !linux

package export

import "os"

func birth(*os.File) string { return "" }
