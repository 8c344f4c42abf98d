//go:build !linux

package transport

import "net"

func unacknowledged(net.Conn) int { return 0 }
