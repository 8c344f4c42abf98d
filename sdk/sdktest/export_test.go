package sdktest

// LogTo appends the warnings and the coverage of a run to text.
func LogTo(text *string) Option {
	return func(s *script) { s.onLog = func(line string) { *text += line + "\n" } }
}
