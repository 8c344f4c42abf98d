package api

import "time"

// instantMinMS is the first moment that is meant: whoever counts in seconds is in 1970, and stays there until the year 5138.
const instantMinMS = 100_000_000_000

// instant checks a moment that somebody gives; 0 is none.
func instant(name string, ms int64) error {
	switch {
	case ms < 0 || ms > timeMaxMS:
		return invalid("%s is %d: expected Unix milliseconds up to the year 9999, or 0", name, ms)
	case ms > 0 && ms < instantMinMS && ms > instantMinMS/1000:
		return invalid("%s is %d, which is in the year %d: expected milliseconds; read as seconds, it would be %s", name, ms,
			time.UnixMilli(ms).UTC().Year(), time.Unix(ms, 0).UTC().Format(time.RFC3339))
	}
	return nil
}
