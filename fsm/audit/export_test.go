package audit

// SetMax lowers the maximum number of events until restore is called.
func SetMax(n int) (restore func()) {
	eventLimit = n
	return func() { eventLimit = eventsMax }
}
