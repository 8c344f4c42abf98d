package sdk

import (
	"log/slog"
	"sync"
	"time"
)

// warned holds the warnings that the process has logged. Their subjects come from the program's
// text, such as source lines and task names, so their number is limited.
var warned sync.Map

// warnOnce logs a warning about a mistake in the program, once for each subject. Rejecting these
// mistakes would stop programs in which they do no harm.
func warnOnce(log *slog.Logger, subject, message string, args ...any) {
	if _, repeated := warned.LoadOrStore([2]string{message, subject}, nil); !repeated {
		log.Warn(message, args...)
	}
}

// checkUnit warns about a duration that looks like a number without its unit, as in Timeout(30). It
// must be called by the option's function.
func checkUnit(option string, d time.Duration) {
	if d > 0 && d < time.Millisecond {
		at := caller(2)
		warnOnce(slog.Default(), at, "fanfold: a duration is below the resolution of 1 ms: did you leave out its unit, such as time.Second?",
			"option", option, "duration", d, "at", at)
	}
}

// warn reports a mistake in a handler to the job's log. It also reaches the process's log, once for
// each task, even if the worker does not copy task logs there.
func (a *attempt) warn(message string, args ...any) {
	Log(a.ctx).Warn(message, args...)
	if w := a.session.worker; w.local != w.cfg.Logger {
		warnOnce(w.cfg.Logger, a.msg.Kind, message, append(args, "task", a.msg.Kind, "job", a.msg.Job)...)
	}
}
