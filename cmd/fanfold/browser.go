package main

import (
	"fmt"
	"os/exec"
	"runtime"
)

// openBrowser opens a URL in the user's browser. A failure is only noted, because the caller has
// printed the URL.
func (a *app) openBrowser(address string) {
	program := map[string][]string{"darwin": {"open"}, "windows": {"rundll32", "url.dll,FileProtocolHandler"}}[runtime.GOOS]
	if program == nil {
		program = []string{"xdg-open"}
	}
	cmd := exec.Command(program[0], append(program[1:], address)...)
	if err := cmd.Start(); err != nil {
		fmt.Fprintf(a.err, "note: cannot open a browser: %v\n", err)
		return
	}
	go func() { _ = cmd.Wait() }() // the program reports its own errors
}
