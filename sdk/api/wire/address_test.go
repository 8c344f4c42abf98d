package wire

import "testing"

// Nodes refer to each other without a scheme, which must not downgrade a client that uses https.
func TestFollow_WhoWasGivenHTTPSNeverSpeaksPlainHTTP(t *testing.T) {
	for _, test := range []struct {
		given []string
		named string
		want  string
	}{
		{[]string{"http://a:1"}, "b:1", "http://b:1"},
		{[]string{"a:1"}, "b:1", "http://b:1"},
		{[]string{"a:1"}, "", ""},
		{[]string{"https://a:1"}, "b:1", ""},
		{[]string{"https://a:1"}, "https://b:1", ""},
		{[]string{"https://a:1", "https://b:1"}, "b:1", "https://b:1"},
		{[]string{"https://a:1"}, "http://a:1", "https://a:1"},
		{[]string{"https://a:1", "b:1"}, "b:1", "http://b:1"},
		{[]string{"https://aa:1"}, "a:1", ""},
	} {
		if got, may := Follow(test.given, test.named); got != test.want || may != (test.want != "") {
			t.Errorf("given %v, and told of %q: %q, %v", test.given, test.named, got, may)
		}
	}
}

func TestForToken_OnlyLoopbackOrHTTPMeansClearText(t *testing.T) {
	for _, address := range []string{
		"127.0.0.1:1", "127.9.9.9:1/prefix", "[::1]:1", "LocalHost:1", "http://a:1", "https://a", "no-port",
	} {
		if got := ForToken(address); got != address {
			t.Errorf("%s: got %s, want it unchanged", address, got)
		}
	}
	for _, address := range []string{"a:1", "10.0.0.1:1", "[fd00::1]:1", "127.0.0.1.example:1", "localhost.example:1"} {
		if got, want := ForToken(address), "https://"+address; got != want {
			t.Errorf("got %s, want %s", got, want)
		}
	}
}
