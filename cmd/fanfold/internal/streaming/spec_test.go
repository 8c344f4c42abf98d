package streaming

import (
	"fmt"
	"testing"
)

func TestSimpleCommands_FindsProgramsAndTheFilesThatTheyRead(t *testing.T) {
	for _, test := range []struct {
		line, want string
		grep       bool
	}{
		{"./a|b.py", `[["./a|b.py"]]`, false},
		{`awk -f 'my tag.awk' <in\ put >> log`, `[["awk" "-f" "my tag.awk" "in put"]]`, false},
		{`cut -f1|LC_ALL=C /bin/grep -E "a|b" 2>&1`, `[["cut" "-f1"] ["LC_ALL=C" "/bin/grep" "-E" "a|b" "2"]]`, true},
		{"grep a >out; ./b && c 'grep'", `[["grep" "a"] ["./b"] ["c" "grep"]]`, false},
		{`sed 'unclosed`, `[]`, false},
	} {
		if got := fmt.Sprintf("%q", simpleCommands(test.line)); got != test.want || endsInGrep(test.line) != test.grep {
			t.Errorf("%s: got %s, ends in grep: %v", test.line, got, endsInGrep(test.line))
		}
	}
}
