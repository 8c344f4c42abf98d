package audit

// SetMax lowers the maximum number of events until restore is called. It is only for tests, which
// are in fsm/internal/featuretest.
func SetMax(n int) (restore func()) {
	eventLimit = n
	return func() { eventLimit = eventsMax }
}
