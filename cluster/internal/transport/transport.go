// Package transport handles a node's connections: Raft over TCP (StreamLayer, HeartbeatGate),
// mutual TLS on both ports (TLS, Mux), and a limit on unfinished handshakes.
package transport

import (
	"net"
	"strings"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/raft"
)

// JoinAddress combines a node's two addresses into the one that Raft's configuration stores. Every
// node thus knows the API address of every member, and nothing else has to be replicated.
func JoinAddress(raftAddress, apiAddress string) raft.ServerAddress {
	return raft.ServerAddress(raftAddress + "/" + apiAddress)
}

// SplitAddress undoes JoinAddress.
func SplitAddress(a raft.ServerAddress) (raftAddress, apiAddress string) {
	raftAddress, apiAddress, _ = strings.Cut(string(a), "/")
	return raftAddress, apiAddress
}

const (
	CallTimeout = 10 * time.Second // limits a dial or a Raft call
	// snapshotPace is the slowest allowed snapshot transfer, in bytes per CallTimeout.
	snapshotPace = 64 << 10
)

// NewRaft returns the transport of one Raft instance.
func NewRaft(layer *StreamLayer, log hclog.Logger) raft.Transport {
	transport := raft.NewNetworkTransportWithConfig(&raft.NetworkTransportConfig{
		Stream:  layer,
		MaxPool: 3,
		Timeout: CallTimeout,
		Logger:  log,
		// No pipelining: it can deadlock (hashicorp/raft #612), and entries are already batches.
		MaxRPCsInFlight: 1,
	})
	transport.TimeoutScale = snapshotPace
	return transport
}

// Close closes a transport that can be closed.
func Close(t raft.Transport) error {
	if c, ok := t.(raft.WithClose); ok {
		return c.Close()
	}
	return nil
}

// DialTCP is the default DialFunc.
func DialTCP(address string, timeout time.Duration) (net.Conn, error) {
	return net.DialTimeout("tcp", address, timeout)
}
