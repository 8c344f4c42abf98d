// Package warn logs warnings once for each process.
package warn

import (
	"log/slog"
	"sync"
)

// warned holds the warnings that the process has logged. Their subjects come from the program's
// text, such as source lines and task names, so their number is limited.
var warned sync.Map

// Once logs a warning about a mistake in the program, once for each subject. Rejecting these
// mistakes would stop programs in which they do no harm.
func Once(log *slog.Logger, subject, message string, args ...any) {
	if _, repeated := warned.LoadOrStore([2]string{message, subject}, nil); !repeated {
		log.Warn(message, args...)
	}
}

// Forget lets a test see those warnings again.
func Forget() { warned.Clear() }
