package wording

import (
	"strconv"
	"strings"
)

// rule translates the messages of one format. It matches only a whole message and copies its
// arguments, so the names and values that a message quotes are never altered.
//
// Both formats have the same verbs in the same order: %q is a quoted string, %w is a message that
// is translated in turn, and any other verb is text up to the words that follow it.
type rule struct {
	from string
	to   string // "" keeps from, and translates only its %w
}

// maxDepth limits the work for one message. A worker can report any text under any type.
const maxDepth = 32

func translate(message string, depth int) string {
	if depth > maxDepth {
		return message
	}
	// Wrappers come first: a format that starts with a verb would take them for its argument.
	for _, rules := range [][]rule{wrappers, reasons, graphRules, stateRules} {
		if text, ok := apply(rules, message, depth); ok {
			return text
		}
	}
	return typeMismatch(message)
}

// apply translates message by the first rule that matches, and reports whether there is one.
func apply(rules []rule, message string, depth int) (string, bool) {
	for _, r := range rules {
		args, ok := match(r.from, message)
		if !ok {
			continue
		}
		if r.to == "" {
			r.to = r.from
		}
		parts := strings.Split(r.to, "%")
		for i, arg := range args {
			if parts[i+1][0] == 'w' {
				arg = translate(arg, depth+1)
			}
			parts[i+1] = arg + parts[i+1][1:]
		}
		return strings.Join(parts, ""), true
	}
	return message, false
}

// match returns the arguments with which format gives message.
func match(format, message string) (args []string, ok bool) {
	words, format, more := strings.Cut(format, "%")
	message, ok = strings.CutPrefix(message, words)
	for ok && more {
		var arg string
		verb := format[0]
		words, format, more = strings.Cut(format[1:], "%")
		switch {
		case verb == 'q':
			arg, _ = strconv.QuotedPrefix(message)
			message, ok = strings.CutPrefix(message[len(arg):], words)
		case more:
			arg, message, ok = strings.Cut(message, words)
		default:
			arg, ok = strings.CutSuffix(message, words)
			message = ""
		}
		if ok {
			args = append(args, arg)
		}
	}
	return args, ok && message == ""
}
