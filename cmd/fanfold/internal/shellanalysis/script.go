package shellanalysis

import (
	"bytes"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"slices"
	"strings"
)

// Prepare returns the arguments that start a command in dir as a shell would: a text file without
// a #! line is run by sh. It fails if the program cannot start because of its line ends.
func Prepare(dir string, args []string) ([]string, error) {
	path := args[0]
	if runtime.GOOS == "windows" || slices.Contains(shells, path) {
		return args, nil
	}
	if dir != "" && strings.Contains(path, "/") && !filepath.IsAbs(path) {
		path = filepath.Join(dir, path)
	}
	path, err := exec.LookPath(path)
	if err != nil {
		return args, nil // starting it reports this
	}
	first, text := firstLine(path)
	if err := checkLineEnd(args[0], first, text); err != nil && !leavesLineEndToInterpreter(first) {
		return nil, err
	}
	if text && !strings.HasPrefix(first, "#!") {
		return slices.Concat([]string{"sh", path}, args[1:]), nil
	}
	return args, nil
}

// leavesLineEndToInterpreter reports whether a carriage return would follow an option in this #!
// line, as in perl -w. The interpreter then starts, and either accepts CRLF or rejects the option.
// A shell does not count: started by env -S, it would run the script with altered words.
func leavesLineEndToInterpreter(first string) bool {
	isShell := func(word string) bool { return slices.Contains(shells, filepath.Base(word)) }
	line, ok := strings.CutPrefix(first, "#!")
	return ok && strings.Contains(line, " -") && !slices.ContainsFunc(strings.Fields(line), isShell)
}

// CheckScripts returns an error for each script whose CRLF line ends the system or a shell would
// take for part of a word. Other interpreters accept them.
func (n Names) CheckScripts() (problems []error) {
	if runtime.GOOS == "windows" {
		return nil
	}
	for path, use := range n.Paths {
		if use&Program != 0 || (use&Script != 0 && strings.HasSuffix(path, "sh")) {
			first, text := firstLine(path)
			if err := checkLineEnd(path, first, text); err != nil {
				problems = append(problems, err)
			}
		}
	}
	return problems
}

func checkLineEnd(name, first string, text bool) error {
	if text && strings.HasSuffix(first, "\r") {
		return fmt.Errorf("the script %s has Windows (CRLF) line ends, which are read as part of its commands: convert it with dos2unix", name)
	}
	return nil
}

// firstLine returns the start of a regular file up to its first line feed, and whether it is text.
func firstLine(path string) (line string, text bool) {
	if info, err := os.Stat(path); err != nil || !info.Mode().IsRegular() {
		return "", false
	}
	file, err := os.Open(path)
	if err != nil {
		return "", false
	}
	defer file.Close()
	head := make([]byte, 512)
	n, _ := io.ReadFull(file, head)
	first, _, _ := bytes.Cut(head[:n], []byte{'\n'})
	return string(first), !bytes.Contains(head[:n], []byte{0})
}
