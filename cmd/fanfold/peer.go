package main

import (
	"fmt"
	"strings"

	"github.com/fanfold/fanfold/cluster"
	"github.com/fanfold/fanfold/cmd/fanfold/internal/exit"
)

// ParsePeer parses a node written as ID=RAFT/API.
func parsePeer(text string) (cluster.Peer, error) {
	id, addresses, ok := strings.Cut(text, "=")
	raft, api, both := strings.Cut(addresses, "/")
	if !ok || !both || id == "" || raft == "" || api == "" {
		return cluster.Peer{}, fmt.Errorf("invalid node %q: expected id=raft-host:port/api-host:port", text)
	}
	return cluster.Peer{ID: id, RaftAddress: raft, APIAddress: api}, nil
}

// ParsePeers parses a list of nodes with ParsePeer.
func parsePeers(texts []string) (all []cluster.Peer, err error) {
	for _, text := range texts {
		p, err := parsePeer(text)
		if err != nil {
			return nil, exit.With(exit.Usage, "", err)
		}
		all = append(all, p)
	}
	return all, nil
}
