package main

import (
	"errors"
	"fmt"
	"os"
	"sync/atomic"

	"github.com/fanfold/fanfold/jepsen-lite/child"
)

var (
	firstOwnPort = 10_000 + os.Getpid()%8*1000
	ownPortsUsed atomic.Int32
)

// ownPorts returns n free loopback addresses. A port is unused until its node starts and while it
// is stopped, so these lie below those that other tests take at random, and each is given out once.
func ownPorts(n int) ([]string, error) {
	var free []string
	for len(free) < n {
		port := firstOwnPort + int(ownPortsUsed.Add(1))
		if port >= 20_000 {
			return nil, errors.New("no loopback port is free")
		}
		if address := fmt.Sprint("127.0.0.1:", port); child.Free(address) {
			free = append(free, address)
		}
	}
	return free, nil
}
