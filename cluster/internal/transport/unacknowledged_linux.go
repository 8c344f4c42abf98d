package transport

import (
	"net"
	"syscall"

	"golang.org/x/sys/unix"
)

// unacknowledged returns the bytes in a socket's send buffer, or 0 if that is unknown.
func unacknowledged(conn net.Conn) (bytes int) {
	if tracked, ok := conn.(*dialedConn); ok {
		conn = tracked.Conn
	}
	socket, ok := conn.(syscall.Conn)
	if !ok {
		return 0
	}
	if raw, err := socket.SyscallConn(); err == nil {
		_ = raw.Control(func(fd uintptr) { bytes, _ = unix.IoctlGetInt(int(fd), unix.SIOCOUTQ) })
	}
	return bytes
}
