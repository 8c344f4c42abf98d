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
