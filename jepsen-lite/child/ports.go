package child

import (
	"errors"
	"math/rand/v2"
	"net"
	"runtime"
	"strconv"
	"sync"
	"syscall"
)

// These ports lie below the ephemeral range, so that no outgoing connection takes the port of a
// killed node before it restarts.
const (
	firstPort = 20_000
	lastPort  = 31_999
)

const (
	blockSize = 20  // ports that a process claims at once
	maxBlocks = 100 // far more than the clusters of one process use at a time
)

// A port looks free until its node starts, and while the node is killed. So that no other process
// picks it meanwhile, a process claims a block of TCP ports by binding the UDP port of the block's
// first number. That does not hinder the nodes, and ends with the process.
var claimed struct {
	sync.Mutex
	blocks    []net.PacketConn // oldest first
	next, end int              // the unused ports of the newest block
}

// Ports returns n different free loopback addresses, which it has not returned recently in this or
// any other running process.
func Ports(n int) ([]string, error) {
	claimed.Lock()
	defer claimed.Unlock()
	var addresses []string
	for tries := 0; len(addresses) < n; tries++ {
		if tries > n+1000 {
			return nil, errors.New("no free loopback port found between 20000 and 31999")
		}
		if claimed.next == claimed.end && !claimBlock() {
			continue
		}
		if address := loopback(claimed.next); Free(address) {
			addresses = append(addresses, address)
		}
		claimed.next++
	}
	return addresses, nil
}

// claimBlock tries to claim a random block. Precondition: claimed is locked.
func claimBlock() bool {
	first := firstPort + blockSize*rand.IntN((lastPort-firstPort+1)/blockSize)
	block, err := net.ListenPacket("udp", loopback(first))
	if err != nil {
		return false
	}
	if len(claimed.blocks) == maxBlocks {
		_ = claimed.blocks[0].Close()
		claimed.blocks = claimed.blocks[1:]
	}
	claimed.blocks = append(claimed.blocks, block)
	claimed.next, claimed.end = first, first+blockSize
	return true
}

func loopback(port int) string { return net.JoinHostPort("127.0.0.1", strconv.Itoa(port)) }

// Free reports whether one can listen on address.
func Free(address string) bool {
	// A child that is forked meanwhile would keep the port until its exec. On some other systems,
	// package net takes this lock itself, and it is not reentrant.
	if runtime.GOOS == "linux" {
		syscall.ForkLock.RLock()
		defer syscall.ForkLock.RUnlock()
	}
	listener, err := net.Listen("tcp", address)
	if err != nil {
		return false
	}
	_ = listener.Close()
	return true
}
