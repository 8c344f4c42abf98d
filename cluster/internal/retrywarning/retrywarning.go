// Package retrywarning ranks the warnings of a bulk dry run, which shows only one of them. A node
// does that within a page, and its client across the pages.
package retrywarning

import "strings"

// Replaces reports whether next is shown in place of the earlier warning. Both have the form
// "job ID: TEXT", or are "". A retry that only fails again must not hide one that does harm.
func Replaces(next, earlier string) bool {
	return next != "" && (earlier == "" || !isHarmless(next) || isHarmless(earlier))
}

// isHarmless relies on the order of fsm.RetryEffects, which has this warning last.
func isHarmless(warning string) bool {
	_, text, _ := strings.Cut(warning, ": ")
	return strings.HasPrefix(text, "this retry keeps the value that ")
}
