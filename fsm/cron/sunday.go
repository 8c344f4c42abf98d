package cron

import "strings"

// Whole rewrites an expression so that Parse matches every day that it is meant to.
//
// Parse has one known bug: a stepped day of week that starts at 7 (Sunday) matches no day. Examples
// are 7/2, and 5~7/2 when the hash picks 7. The bug cannot be fixed in Parse, because existing logs
// contain such expressions and must replay unchanged. Whole rewrites the first example to 0/2
// (every second day from Sunday) and the second to 7. It returns any other text unchanged, even if
// it is invalid.
func Whole(text, seed string) string {
	parts := strings.Fields(text)
	if len(parts) != 5 && len(parts) != 6 {
		return text
	}
	last := parts[len(parts)-1]
	items, lost := strings.Split(last, ","), false
	for i, item := range items {
		set, err := weekdays.item(strings.ToLower(item), seed)
		if err != nil {
			return text
		}
		if set == 0 {
			items[i], lost = "7", true
			if step, plain := strings.CutPrefix(item, "7/"); plain {
				items[i] = "0/" + step
			}
		}
	}
	if !lost {
		return text
	}
	return strings.TrimSuffix(strings.TrimSpace(text), last) + strings.Join(items, ",")
}
