package wording

import "testing"

// The state machine stores some commands, so these results must not change.
func TestCommand_HasItsNamespaceAndQuotes(t *testing.T) {
	for want, got := range map[string]string{
		"fanfold queue undrain mail":                   CommandOn("default", "mail", "queue", "undrain"),
		"fanfold queue undrain mail --namespace eu":    CommandOn("eu", "mail", "queue", "undrain"),
		"fanfold queue resume --namespace 'a b' -- -x": CommandOn("a b", "-x", "queue", "resume"),
		`fanfold job list --text 'it'\''s $HOME'`:      Command("", "job", "list", "--text", "it's $HOME"),
		"fanfold x send#2 '#2' '' '*' '~'":             Command("", "x", "send#2", "#2", "", "*", "~"),
	} {
		if got != want {
			t.Errorf("got %s, want %s", got, want)
		}
	}
}
