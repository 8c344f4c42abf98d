package embedded

import (
	"context"
	"fmt"
	"net"
	"net/http"

	"github.com/fanfold/fanfold/sdk/sdktest/pipenet"
)

// noAddress is recorded for a port that the node does not have. A server that opens the directory
// probes the recorded address, and this one fails without a lookup and without reaching a stranger.
const noAddress = "127.0.0.1:0"

// network connects the application to its node, in memory. That tells it from the callers on the
// port, if there is one, who may need a token where the application's own pages do not.
type network struct {
	address  string
	listener net.Listener
	pipes    *pipenet.Network
}

func listen(address string) (*network, error) {
	pipes := pipenet.New()
	inMemory, err := pipes.Listen(noAddress)
	if err != nil || address == "" {
		return &network{noAddress, inMemory, pipes}, err
	}
	port, err := net.Listen("tcp", address)
	if err != nil {
		return nil, err
	}
	own := *port.Addr().(*net.TCPAddr)
	if own.IP.IsUnspecified() {
		own.IP = net.IPv4(127, 0, 0, 1)
	}
	return &network{own.String(), joinListeners(port, inMemory), pipes}, nil
}

func (n *network) dial(ctx context.Context, kind, address string) (net.Conn, error) {
	if address != n.address {
		return nil, fmt.Errorf("an embedded node cannot reach other nodes, such as %s: run it with `fanfold server`", address)
	}
	return n.pipes.Dialer("application")(ctx, kind, noAddress)
}

// transport returns a transport that sends every request to the node.
func (n *network) transport() http.RoundTripper {
	protocols := new(http.Protocols)
	protocols.SetUnencryptedHTTP2(true) // its flow control limits what a connection in memory buffers
	dial := func(ctx context.Context, kind, _ string) (net.Conn, error) { return n.dial(ctx, kind, n.address) }
	return &http.Transport{DialContext: dial, Protocols: protocols}
}

// close ends the connections in memory, so that the node need not wait for them.
func (n *network) close() { n.pipes.Kill("application") }

// jointListener accepts the connections of a port and those in memory. Its address is the port's.
type jointListener struct {
	net.Listener
	inMemory net.Listener
	accepted chan acceptance
	open     context.Context
	shut     context.CancelFunc
}

type acceptance struct {
	conn net.Conn
	err  error
}

func joinListeners(port, inMemory net.Listener) *jointListener {
	l := &jointListener{Listener: port, inMemory: inMemory, accepted: make(chan acceptance)}
	l.open, l.shut = context.WithCancel(context.Background())
	go l.acceptFrom(port)
	go l.acceptFrom(inMemory)
	return l
}

// acceptFrom passes errors on too, because the server decides which of them are temporary.
func (l *jointListener) acceptFrom(source net.Listener) {
	for l.open.Err() == nil {
		conn, err := source.Accept()
		select {
		case l.accepted <- acceptance{conn, err}:
		case <-l.open.Done():
			if err == nil {
				_ = conn.Close()
			}
		}
	}
}

func (l *jointListener) Accept() (net.Conn, error) {
	select {
	case next := <-l.accepted:
		return next.conn, next.err
	case <-l.open.Done():
		return nil, net.ErrClosed
	}
}

func (l *jointListener) Close() error {
	l.shut()
	_ = l.inMemory.Close() // cannot fail
	return l.Listener.Close()
}
