package testcluster

import (
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net"
	"net/http"
	"os"
	"path/filepath"

	"github.com/fanfold/fanfold/cluster"
	"github.com/fanfold/fanfold/jepsen-lite/child"
	"github.com/fanfold/fanfold/sdk"
	apiv1 "github.com/fanfold/fanfold/sdk/api/v1"
	"github.com/fanfold/fanfold/sdk/api/wire"
	"github.com/fanfold/fanfold/sdk/api/wire/certs"
)

// Backup downloads a backup from one node to a file.
func (s *Site) Backup(ctx context.Context, n *Node, path string) error {
	transport, scheme := new(http.Transport), "http://"
	var by http.RoundTripper = transport
	if x := s.secrets; x != nil {
		folder, err := certs.Open(filepath.Join(x.dir, runner))
		if err != nil {
			return err
		}
		scheme = "https://"
		transport.DialTLSContext = func(ctx context.Context, network, address string) (net.Conn, error) {
			conn, err := new(net.Dialer).DialContext(ctx, network, address)
			if err != nil {
				return nil, err
			}
			return folder.Dialed(ctx, conn, address, certs.HTTP1)
		}
		by = &wire.Bearer{Token: func() string { return x.admin.secret }, By: transport}
	}
	defer transport.CloseIdleConnections()
	request, err := http.NewRequestWithContext(ctx, http.MethodGet, scheme+n.API+"/backup", nil)
	if err != nil {
		return err
	}
	answer, err := (&http.Client{Transport: by}).Do(request)
	if err != nil {
		return err
	}
	defer answer.Body.Close()
	if answer.StatusCode != http.StatusOK {
		return fmt.Errorf("the backup of node %s failed: %s", n.ID, answer.Status)
	}
	f, err := os.Create(path)
	if err != nil {
		return err
	}
	_, err = io.Copy(f, answer.Body)
	return errors.Join(err, f.Close())
}

// Beside restores a backup into a separate single-node cluster in this process. It returns a client
// of that cluster, and a function that stops both.
func (s *Site) Beside(ctx context.Context, backup string) (client *sdk.Client, end func() error, err error) {
	f, err := os.Open(backup)
	if err != nil {
		return nil, nil, err
	}
	defer f.Close()
	ports, err := child.Ports(2)
	if err != nil {
		return nil, nil, err
	}
	dir, logger := backup+"-restored", slog.New(slog.DiscardHandler)
	c := cluster.Config{NodeID: "restored", DataDir: dir, APIAddress: ports[0], RaftAddress: ports[1], Logger: logger}
	if _, err := (cluster.Restore{NodeID: c.NodeID, DataDir: dir, APIAddress: ports[0], RaftAddress: ports[1], Logger: logger}).Run(f); err != nil {
		return nil, nil, err
	}
	confirm := func(*apiv1.ResumeClusterResponse) error { return nil }
	if err := cluster.ResumeStopped(ctx, dir, logger, confirm); err != nil {
		return nil, nil, err
	}
	node, err := cluster.Open(c)
	if err != nil {
		return nil, nil, err
	}
	ended := make(chan error, 1)
	go func() { ended <- node.Run(context.WithoutCancel(ctx)) }()
	config := sdk.ClientConfig{Addresses: ports[:1], Logger: logger}
	if s.secrets != nil {
		config.Token = s.secrets.admin.secret // the backup contains this token's hash
	}
	client, err = sdk.NewClient(config)
	end = func() error {
		var closing error
		if client != nil {
			closing = client.Close()
		}
		return errors.Join(closing, node.Close(), <-ended)
	}
	if err != nil {
		return nil, nil, errors.Join(err, end())
	}
	return client, end, nil
}
