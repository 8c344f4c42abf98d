package localcluster

import (
	"fmt"
	"net/netip"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/fanfold/fanfold/cmd/fanfold/internal/exit"
	"github.com/fanfold/fanfold/jepsen-lite/child"
)

func TestLasting_NodesAreWhereTheyWere(t *testing.T) {
	dir := t.TempDir()
	lasting := func(n int, api, raft string) *Cluster {
		t.Helper()
		c, err := Lasting(dir, n, "", api, raft)
		if err != nil {
			t.Fatal(err)
		}
		return c
	}
	lasting(3, "127.0.0.1:1", "") // never started, as when the port is taken
	first := lasting(3, "127.0.0.1:2", "127.0.0.1:3")
	if n := first.Nodes[0]; n.API != "127.0.0.1:2" || n.Raft != "127.0.0.1:3" {
		t.Errorf("the first node is at %s and %s", n.API, n.Raft)
	}
	if err := os.MkdirAll(first.Nodes[0].Data, 0o755); err != nil {
		t.Fatal(err)
	}
	if err := os.WriteFile(filepath.Join(first.Nodes[0].Data, "node.json"), nil, 0o644); err != nil {
		t.Fatal(err)
	}
	again := lasting(3, "", "127.0.0.1:3")
	for i, n := range again.Nodes {
		if !slices.Equal(again.args(n), first.args(first.Nodes[i])) {
			t.Errorf("started by %q, and before by %q", again.args(n), first.args(first.Nodes[i]))
		}
	}
	for _, wrong := range []func() error{
		func() error { _, err := Lasting(dir, 5, "", "", ""); return err },
		func() error { _, err := Lasting(dir, 3, "", "127.0.0.1:4", ""); return err },
		func() error { _, err := Lasting(first.Nodes[0].Data, 3, "", "", ""); return err }, // of a single node
	} {
		if code, hint := exit.Of(wrong()); code != exit.Conflict || hint == "" {
			t.Errorf("exit code %d, next %q", code, hint)
		}
	}
}

func TestLasting_DoesNotOverwriteAnotherNodesFile(t *testing.T) {
	for _, content := range []string{"a, b", "[]", "[null]", `{"nodes": 3}`, `[{"id": "n1", "label": "start"}]`} {
		dir := t.TempDir()
		file := filepath.Join(dir, nodesFile)
		if err := os.WriteFile(file, []byte(content), 0o644); err != nil {
			t.Fatal(err)
		}
		_, err := Lasting(dir, 3, "", "", "")
		if code, hint := exit.Of(err); code != exit.Conflict || hint == "" || !strings.Contains(err.Error(), file) {
			t.Errorf("%s: exit code %d, error %v, next %q", content, code, err, hint)
		}
		if got, err := os.ReadFile(file); err != nil || string(got) != content {
			t.Errorf("%s became %s (%v)", content, got, err)
		}
	}
}

func TestLasting_NodesFollowThePortOfTheFirst(t *testing.T) {
	free, err := child.Ports(6) // claims them, so that no other test takes one
	if err != nil {
		t.Fatal(err)
	}
	first := netip.MustParseAddrPort(free[0]).Port()
	at := func(host string, offset uint16) string { return fmt.Sprint(host, ":", first+offset) }
	for _, host := range []string{"127.0.0.1", "localhost", "0.0.0.0"} {
		c, err := Lasting(t.TempDir(), 3, "", at(host, 0), "")
		if err != nil {
			t.Fatal(err)
		}
		want := []string{at(host, 0), at("127.0.0.1", 2), at("127.0.0.1", 4)}
		if got := c.Addresses(); !slices.Equal(got, want) {
			t.Errorf("got the addresses %q, want %q", got, want)
		}
	}
	c, err := Lasting(t.TempDir(), 3, "", free[0], at("localhost", 2))
	if err != nil {
		t.Fatal(err)
	}
	if got := c.Nodes[1].API; got == at("127.0.0.1", 2) {
		t.Errorf("the second node is at %s, which is the Raft port of the first", got)
	}
}
