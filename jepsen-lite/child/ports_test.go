//go:build full

package child

import (
	"fmt"
	"os"
	"os/exec"
	"strings"
	"testing"
)

func TestPorts_ConcurrentClustersShareNone(t *testing.T) {
	seen := map[string]bool{}
	for range 50 {
		addresses, err := Ports(20)
		if err != nil {
			t.Fatal(err)
		}
		for _, address := range addresses {
			if seen[address] {
				t.Fatalf("%s was returned twice", address)
			}
			seen[address] = true
		}
	}
}

func TestPorts_ConcurrentProcessesShareNone(t *testing.T) {
	const n = 800
	addresses, err := Ports(n)
	if err != nil {
		t.Fatal(err)
	}
	if os.Getenv("PRINT_PORTS") != "" {
		fmt.Println(addresses)
		return
	}
	other := exec.CommandContext(t.Context(), os.Args[0], "-test.run=^"+t.Name()+"$")
	other.Env = append(other.Environ(), "PRINT_PORTS=1")
	out, err := other.Output()
	theirs := string(out)
	if err != nil || strings.Count(theirs, "127.0.0.1:") != n {
		t.Fatalf("%v\n%s", err, theirs)
	}
	for _, address := range addresses {
		if strings.Contains(theirs, address) {
			t.Fatalf("both processes got %s", address)
		}
	}
}
