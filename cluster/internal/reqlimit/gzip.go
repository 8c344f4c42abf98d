package reqlimit

import (
	"compress/gzip"
	"errors"
	"io"

	"connectrpc.com/connect"
)

// Gzip replaces Connect's gzip support by one that stops inflating a message after maxBytes.
// Connect inflates all of an oversized message to report its size, which can be 16 GB.
func Gzip(maxBytes int) connect.HandlerOption {
	return connect.WithCompression("gzip",
		func() connect.Decompressor { return &gzipReader{max: maxBytes} },
		func() connect.Compressor { return gzip.NewWriter(io.Discard) })
}

type gzipReader struct {
	gzip.Reader
	max, read int
}

var errInflated = errors.New("it was not decompressed further")

func (g *gzipReader) Reset(r io.Reader) error {
	g.read = 0
	return g.Reader.Reset(r)
}

func (g *gzipReader) Read(p []byte) (int, error) {
	if g.read > g.max {
		return 0, errInflated
	}
	// Connect must see one byte more than its limit, to report the message as too large.
	n, err := g.Reader.Read(p[:min(len(p), g.max+1-g.read)])
	g.read += n
	return n, err
}
