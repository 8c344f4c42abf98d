package streaming

import "testing"

func TestEndsInGrep(t *testing.T) {
	for line, want := range map[string]bool{
		"./a|b.py": false,
		`cut -f1|LC_ALL=C /bin/grep -E "a|b" 2>&1`: true,
		"grep a >out; ./b && c 'grep'":             false,
		`sed 'unclosed`:                            false,
	} {
		if got := endsInGrep(line); got != want {
			t.Errorf("%s: got %v", line, got)
		}
	}
}
