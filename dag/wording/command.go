package wording

import (
	"slices"
	"strings"
)

// Unlike the translations, these functions also serve messages that the state machine stores. So their
// results must not change.

// Command returns a fanfold command that a message suggests. People paste it, so it names any namespace
// but the default, or it would change the object of the same name there. namespace may be "".
func Command(namespace string, words ...string) string {
	var text strings.Builder
	text.WriteString("fanfold")
	for _, word := range words {
		text.WriteString(" " + Quote(word))
	}
	if namespace != "" && namespace != "default" {
		text.WriteString(" --namespace " + Quote(namespace))
	}
	return text.String()
}

// CommandOn is Command with a last argument that users have named, and that may look like a flag.
func CommandOn(namespace, name string, words ...string) string {
	if strings.HasPrefix(name, "-") {
		return Command(namespace, words...) + " -- " + Quote(name)
	}
	return Command(namespace, append(slices.Clip(words), name)...)
}

// Quote returns a text as one word of a POSIX shell.
func Quote(word string) string {
	const plain = "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789_.,:/@+=#-"
	if word != "" && word[0] != '#' && strings.Trim(word, plain) == "" {
		return word
	}
	return "'" + strings.ReplaceAll(word, "'", `'\''`) + "'"
}
