package audit

// SetMax bounds the list to fewer deeds, until the function that it returns is called.
func SetMax(n int) (restore func()) {
	eventLimit = n
	return func() { eventLimit = eventsMax }
}
