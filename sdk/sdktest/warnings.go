package sdktest

import (
	"flag"
	"fmt"
	"os"
	"sync"
	"testing"
)

// printed has the warnings that the process has written to standard error.
var printed sync.Map

// warnerOf returns a function that shows each warning once in a test's output, because the workers'
// logs are discarded.
func warnerOf(t testing.TB) func(text string) {
	var mu sync.Mutex
	shown := map[string]bool{} // nil once the test has ended, when its log would panic
	t.Cleanup(func() {
		mu.Lock()
		defer mu.Unlock()
		shown = nil
	})
	return func(text string) {
		mu.Lock()
		defer mu.Unlock()
		if shown == nil || shown[text] {
			return
		}
		shown[text] = true
		t.Logf("sdktest: warning: %s", text)
		if _, repeated := printed.LoadOrStore(text, nil); !repeated && hidesLog() {
			fmt.Fprintln(os.Stderr, "sdktest: warning:", text)
		}
	}
}

// hidesLog reports whether go test drops the log of a test that passes. testing.Verbose would panic
// in a program that has its own testing.TB.
func hidesLog() bool {
	verbose := flag.Lookup("test.v")
	return verbose != nil && verbose.Value.String() == "false"
}
