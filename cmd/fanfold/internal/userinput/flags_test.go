package userinput

import "testing"

func TestShardFlag(t *testing.T) {
	for text, want := range map[string]string{
		"7": "7", "-1": "", "1:0": "281474976710656", "2:3": "562949953421315",
		"281474976710656": "281474976710656",
	} {
		var f ShardFlag
		if err := f.Set(text); err != nil || f.String() != want {
			t.Errorf("--shard %s is %q, %v; want %q", text, f.String(), err, want)
		}
	}
	for _, text := range []string{"", "x", "-2", "0:1", "1:", ":1", "1:2:3", "1:281474976710656"} {
		if new(ShardFlag).Set(text) == nil {
			t.Errorf("--shard %q is accepted", text)
		}
	}
}
