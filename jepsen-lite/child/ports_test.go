package child

import "testing"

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
