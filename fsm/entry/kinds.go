package entry

import (
	"fmt"
	"strings"
)

// Kinds summarizes the commands of an entry for display, as in "SubmitJob × 3, CompleteTask". It
// returns "" for an entry that only advances the clock.
func Kinds(data []byte) string {
	entry, err := DecodeEntry(data)
	if err != nil {
		return "not readable"
	}
	var names []string
	count := make(map[string]int)
	for _, c := range entry.Commands {
		name := strings.TrimPrefix(fmt.Sprintf("%T", c.Kind), "*fsmpb.Command_")
		if count[name]++; count[name] == 1 {
			names = append(names, name)
		}
	}
	for i, name := range names {
		if n := count[name]; n > 1 {
			names[i] = fmt.Sprintf("%s × %d", name, n)
		}
	}
	return strings.Join(names, ", ")
}
