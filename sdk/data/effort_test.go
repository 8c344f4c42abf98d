package data_test

// effort says how much input a slow test gets. The tag full adds the thorough runs.
type effort bool

const (
	quick    effort = false
	thorough effort = true
)

// pick returns the size or the cases for an effort.
func pick[T any](e effort, ifQuick, ifThorough T) T {
	if e == thorough {
		return ifThorough
	}
	return ifQuick
}
