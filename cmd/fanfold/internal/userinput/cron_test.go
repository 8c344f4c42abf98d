package userinput

import (
	"regexp"
	"strings"
	"testing"

	"github.com/fanfold/fanfold/fsm"
)

var offered = regexp.MustCompile(`--cron '([^']*)'`)

// Each rejected expression gets a hint, and the expression in that hint is valid.
func TestCronHint_OffersWhatIsTaken(t *testing.T) {
	for expr, want := range map[string]string{
		"*/120 * * * *":      "--cron '0 */2 * * *'",
		"*/60 * * * mon":     "--cron '0 * * * mon'",
		"*/90 * * * *":       "--every 90m",
		"0 */48 * * *":       "--every 48h",
		"0 0 L * *":          "--cron '0 0 28-31 * *'",
		"0 9 L-2 * ?":        "--cron '0 9 28-31 * *'",
		"0 9 * * 5L":         "--cron '0 9 * * 5'",
		"0 9 * * mon#2":      "--cron '0 9 * * mon'",
		"0 9 15W * *":        "--cron '0 9 * * *'",
		"0 9 ? * MON-FRI *":  "--cron '0 9 ? * MON-FRI'",
		"0 9 1 1 * 2027":     "--cron '0 9 1 1 *'",
		"0 0 9 ? * MON 2027": "--cron '0 0 9 ? * MON'",
		"@every 5m":          "--every 5m",
		"0 */120 * * * *":    "--cron '0 */2 * * *'",
	} {
		if _, err := fsm.ParseCron(expr, ""); err == nil {
			t.Errorf("%q is taken: it needs no hint", expr)
		}
		hint := CronHint(expr)
		if !strings.Contains(hint, want) {
			t.Errorf("%q: the hint is %q, want %q", expr, hint, want)
		}
		for _, m := range offered.FindAllStringSubmatch(hint, -1) {
			if _, err := fsm.ParseCron(m[1], ""); err != nil {
				t.Errorf("%q: the hint offers what is refused: %v", expr, err)
			}
		}
	}
}

func TestCronNote(t *testing.T) {
	for expr, want := range map[string]string{
		"*/45 * * * *": "*/45 of the minutes restarts each hour (:00, :45); use --every 45m for a constant interval",
		"0 */5 * * *":  "*/5 of the hours restarts each day (00:00, 05:00, 10:00, 15:00, ...); use --every 5h for a constant interval",
		"0 0 */2 * *":  "*/2 of the days restarts each month (1, 3, 5, 7, ...); use --every 2d for a constant interval",
		"*/15 * * * *": "", "0 */6 * * mon": "", "@daily": "", "": "", "1 2 3 4 5": "",
	} {
		if got := CronNote(expr); got != want {
			t.Errorf("%q: %q, want %q", expr, got, want)
		}
	}
}
