package transport

import (
	"bytes"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"net"
	"time"

	"github.com/fanfold/fanfold/sdk/api/wire/certs"
)

// The preamble is a magic word with a version, followed by the cluster ID, padded with spaces.
const (
	preambleMagic = "fanfold-raft/1 "
	ClusterIDLen  = 32
)

func preamble(clusterID string) []byte {
	return fmt.Appendf(nil, "%s%-*s", preambleMagic, ClusterIDLen, clusterID)
}

// inboundConn authenticates the peer and reads the preamble on the first Read.
type inboundConn struct {
	net.Conn
	clusterID    func() string
	verified     bool
	release      func() // frees its place among the pending handshakes
	onPeerClosed func()

	raw      *peerConn // nil without TLS, like the next two
	secured  *tls.Conn
	isMember func(ctx context.Context, id string) error
}

func (c *inboundConn) Close() error {
	c.release()
	return c.Conn.Close()
}

func (c *inboundConn) Read(p []byte) (int, error) {
	if !c.verified {
		if err := c.readPreamble(); err != nil {
			return 0, err
		}
		c.verified = true
	}
	n, err := c.Conn.Read(p)
	if err != nil && !errors.Is(err, net.ErrClosed) {
		c.onPeerClosed()
	}
	return n, err
}

func (c *inboundConn) readPreamble() error {
	defer c.release()
	if err := c.Conn.SetReadDeadline(time.Now().Add(HandshakeTimeout)); err != nil {
		return err
	}
	if c.secured != nil {
		if err := c.identify(); errors.Is(err, io.EOF) {
			return io.EOF // only a check that the port is open
		} else if err != nil {
			return fmt.Errorf("cluster: Raft connection from %s rejected: %w", c.RemoteAddr(), err)
		}
	}
	got := make([]byte, len(preambleMagic)+ClusterIDLen)
	if _, err := io.ReadFull(c.Conn, got); err != nil {
		return err
	}
	magic, theirs := got[:len(preambleMagic)], string(bytes.TrimRight(got[len(preambleMagic):], " "))
	if string(magic) != preambleMagic {
		return fmt.Errorf("cluster: %s does not use Fanfold's Raft protocol", c.RemoteAddr())
	}
	if ours := c.clusterID(); ours != "" && theirs != "" && ours != theirs {
		return fmt.Errorf("cluster: %s belongs to cluster %s, this node to %s", c.RemoteAddr(), theirs, ours)
	}
	return c.Conn.SetReadDeadline(time.Time{})
}

// identify completes the TLS handshake, and checks that the peer's certificate is a member's.
func (c *inboundConn) identify() error {
	ctx, cancel := context.WithTimeout(context.Background(), HandshakeTimeout)
	defer cancel()
	if err := c.secured.HandshakeContext(ctx); err != nil {
		return err
	}
	chain := c.secured.ConnectionState().PeerCertificates
	if err := c.raw.owner.folder.Current().VerifyNode(chain, ""); err != nil {
		return err
	}
	if err := c.isMember(ctx, certs.Of(chain[0]).Name); err != nil {
		return err
	}
	c.raw.isRaft = true
	c.raw.owner.track(c.raw, chain)
	return nil
}
