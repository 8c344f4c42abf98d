//go:build !linux

package netem

import "net"

// mayRefuse reports whether a port can be reserved without listening on it. On this system it
// cannot, so a proxy for a host that is down accepts connections and resets them.
const mayRefuse = false

func listen(address string) (net.Listener, error) { return net.Listen("tcp", address) }

func reserve(*net.TCPAddr) (reservation, error) { return reservation{}, nil }

type reservation struct{}

func (reservation) Close() error { return nil }
