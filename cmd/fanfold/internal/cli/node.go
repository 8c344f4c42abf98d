package cli

import (
	"errors"
	"fmt"
	"strings"

	"github.com/fanfold/fanfold/cluster"
	"github.com/fanfold/fanfold/cmd/fanfold/internal/exit"
)

// NodeError adds an exit code to the error of a node that could not start or continue.
func NodeError(err error) error {
	var stopped *cluster.ExitError
	switch {
	case err == nil:
		return nil
	case errors.As(err, &stopped):
		return exit.With(exit.Code(stopped.Code), "", err)
	case errors.Is(err, cluster.ErrConfig):
		return exit.With(exit.Usage, "", err)
	case errors.Is(err, cluster.ErrInUse):
		return exit.With(exit.Conflict, "stop the other process, or give this node its own --data directory", err)
	case errors.Is(err, cluster.ErrMisfit):
		return exit.With(exit.Conflict, "", err) // the message has the next step
	}
	return err
}

// ParsePeer parses a node written as ID=RAFT/API.
func ParsePeer(text string) (cluster.Peer, error) {
	id, addresses, ok := strings.Cut(text, "=")
	raft, api, both := strings.Cut(addresses, "/")
	if !ok || !both || id == "" || raft == "" || api == "" {
		return cluster.Peer{}, fmt.Errorf("invalid node %q: expected id=raft-host:port/api-host:port", text)
	}
	return cluster.Peer{ID: id, RaftAddress: raft, APIAddress: api}, nil
}

// ParsePeers parses a list of nodes with ParsePeer.
func ParsePeers(texts []string) (all []cluster.Peer, err error) {
	for _, text := range texts {
		p, err := ParsePeer(text)
		if err != nil {
			return nil, exit.With(exit.Usage, "", err)
		}
		all = append(all, p)
	}
	return all, nil
}
