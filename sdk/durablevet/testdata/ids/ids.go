// Package ids is the end of a path over three packages.
package ids

import (
	"strconv"
	"time"
)

func Next() string { return strconv.FormatInt(time.Now().UnixNano(), 10) }

func Reviewed() string {
	return time.Now().Format("2006") //durablevet:ignore no job runs at the turn of a year
}
