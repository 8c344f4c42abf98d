package main

import (
	"fmt"
	"strings"

	"github.com/fanfold/fanfold/cluster"
	"github.com/fanfold/fanfold/cmd/fanfold/internal/exit"
)

// peer is a node as written on the command line: id=raft-address/api-address.
type peer struct{ id, raft, api string }

func parsePeer(text string) (peer, error) {
	id, addresses, ok := strings.Cut(text, "=")
	raft, api, both := strings.Cut(addresses, "/")
	if !ok || !both || id == "" || raft == "" || api == "" {
		return peer{}, fmt.Errorf("invalid node %q: expected id=raft-host:port/api-host:port", text)
	}
	return peer{id: id, raft: raft, api: api}, nil
}

func parsePeers(texts []string) (all []cluster.Peer, err error) {
	for _, text := range texts {
		p, err := parsePeer(text)
		if err != nil {
			return nil, exit.With(exit.Usage, "", err)
		}
		all = append(all, cluster.Peer{ID: p.id, RaftAddress: p.raft, APIAddress: p.api})
	}
	return all, nil
}
