package exectask

import (
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
)

// IsShellLine reports whether command contains whitespace, and so must be run by sh.
func IsShellLine(command string) bool { return strings.ContainsAny(command, " \t\n") }

// SimpleCommands splits a shell line into commands, and those into words. It handles quotes and
// operators but expands nothing, so it is only good for recognizing programs and the files that
// they read. It omits the targets of > redirections.
func SimpleCommands(line string) [][]string {
	if !IsShellLine(line) {
		return [][]string{{line}}
	}
	var all [][]string
	var words []string
	var word []byte
	var quote byte
	target := false
	line += "\n"
	for i := 0; i < len(line); i++ {
		switch c := line[i]; {
		case c == '\\' && quote != '\'' && i+2 < len(line):
			i++
			word = append(word, line[i])
		case quote != 0 && c == quote:
			quote = 0
		case quote == 0 && (c == '\'' || c == '"'):
			quote = c
		case quote != 0 || strings.IndexByte(" \t\n|&;()<>", c) < 0:
			word = append(word, c)
		default:
			if len(word) > 0 && !target {
				words = append(words, string(word))
			}
			target, word = c == '>' || target && len(word) == 0, nil
			if strings.IndexByte("\n|&;()", c) >= 0 && len(words) > 0 && !target {
				all, words = append(all, words), nil
			}
		}
	}
	return all
}

// NamedFiles returns the regular files that a command's arguments or shell line may refer to.
// Earlier results are reused only while these files are unchanged, so it errs on the side of
// including too many.
func NamedFiles(args ...string) (files []string) {
	words := nestedWords(args)
	dirs := []string{""}
	for i, word := range words {
		if i > 0 && words[i-1] == "cd" {
			dirs = append(dirs, expand(word), filepath.Join(dirs[len(dirs)-1], expand(word)))
		}
		names := []string{word, expand(word)}
		if _, value, found := strings.Cut(word, "="); found { // --file=a.awk
			names = append(names, expand(value))
		}
		if len(word) > 2 && word[0] == '-' { // -fa.awk
			names = append(names, expand(word[2:]))
		}
		var paths []string
		for _, name := range names {
			for _, dir := range dirs {
				if dir != "" {
					dir += string(filepath.Separator)
				}
				paths = append(paths, dir+name)
			}
		}
		if path, err := exec.LookPath(expand(word)); err == nil {
			paths = append(paths, path)
		}
		for _, path := range paths {
			if info, err := os.Stat(path); err == nil && info.Mode().IsRegular() && !slices.Contains(files, path) {
				files = append(files, path)
			}
		}
	}
	return files
}

// nestedWords returns each argument followed by the words inside it, because an argument may be a
// script, as in sh -c.
func nestedWords(args []string) (words []string) {
	for _, arg := range args {
		words = append(words, arg)
		if IsShellLine(arg) {
			inner := slices.Concat(SimpleCommands(arg)...)
			words = append(words, nestedWords(slices.DeleteFunc(inner, func(word string) bool { return len(word) >= len(arg) }))...)
		}
	}
	return words
}

// expand expands environment variables and a leading ~.
func expand(word string) string {
	if word == "~" || strings.HasPrefix(word, "~/") {
		word = "${HOME}" + word[1:]
	}
	return os.ExpandEnv(word)
}
