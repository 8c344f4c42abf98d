package child

import (
	"errors"
	"math/rand/v2"
	"net"
	"slices"
	"strconv"
	"sync"
)

// These ports lie below the ephemeral range, so that no outgoing connection takes the port of a
// killed node before it restarts.
const (
	firstPort = 20_000
	lastPort  = 31_999
)

// recent holds the addresses that Ports has returned last. Such a port looks free until its node
// starts, and while the node is killed.
var recent struct {
	sync.Mutex
	addresses []string
}

// maxRecent is far more than the clusters of one process use at a time.
const maxRecent = 2000

// Ports returns n different free loopback addresses, which it has not returned recently.
func Ports(n int) ([]string, error) {
	recent.Lock()
	defer recent.Unlock()
	recent.addresses = recent.addresses[max(0, len(recent.addresses)-maxRecent):]
	var addresses []string
	for tries := 0; len(addresses) < n; tries++ {
		if tries > 1000 {
			return nil, errors.New("no free loopback port found between 20000 and 31999")
		}
		address := net.JoinHostPort("127.0.0.1", strconv.Itoa(firstPort+rand.IntN(lastPort-firstPort+1)))
		if !slices.Contains(recent.addresses, address) && Free(address) {
			recent.addresses = append(recent.addresses, address)
			addresses = append(addresses, address)
		}
	}
	return addresses, nil
}

// Free reports whether one can listen on address.
func Free(address string) bool {
	listener, err := net.Listen("tcp", address)
	if err != nil {
		return false
	}
	_ = listener.Close()
	return true
}
