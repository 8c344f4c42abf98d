package netem

import (
	"context"
	"net"
	"os"
	"syscall"
)

// A proxy stops listening to refuse connections, but must not lose its port to another process. So
// one socket stays bound to the port without listening, and listeners share it by SO_REUSEPORT.

// soReusePort is SO_REUSEPORT, which package syscall lacks.
const soReusePort = 15

// mayRefuse reports whether a port can be reserved without listening on it.
const mayRefuse = true

// listen listens on a new or reserved local port.
func listen(address string) (net.Listener, error) {
	c := net.ListenConfig{Control: func(_, _ string, raw syscall.RawConn) error {
		var err error
		if e := raw.Control(func(fd uintptr) { err = reuse(int(fd)) }); e != nil {
			return e
		}
		return err
	}}
	return c.Listen(context.Background(), "tcp4", address)
}

func reuse(fd int) error {
	return os.NewSyscallError("setsockopt", syscall.SetsockoptInt(fd, syscall.SOL_SOCKET, soReusePort, 1))
}

// reserve binds a socket to a port that this process listens on. Closing it ends the reservation.
func reserve(at *net.TCPAddr) (reservation, error) {
	fd, err := syscall.Socket(syscall.AF_INET, syscall.SOCK_STREAM|syscall.SOCK_CLOEXEC, 0)
	if err != nil {
		return 0, os.NewSyscallError("socket", err)
	}
	if err = reuse(fd); err == nil {
		err = os.NewSyscallError("bind", syscall.Bind(fd, &syscall.SockaddrInet4{Port: at.Port, Addr: [4]byte(at.IP.To4())}))
	}
	if err != nil {
		_ = syscall.Close(fd)
		return 0, err
	}
	return reservation(fd), nil
}

// reservation is a bound socket that does not listen.
type reservation int

func (k reservation) Close() error { return os.NewSyscallError("close", syscall.Close(int(k))) }
