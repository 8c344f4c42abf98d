package proctuning

// SurviveHangups does nothing, because Windows has neither SIGHUP nor SIGPIPE.
func SurviveHangups(func(message string)) {}
