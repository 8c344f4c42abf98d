package testcluster

import (
	"context"
	"fmt"
	"path/filepath"
	"slices"
	"strings"

	"github.com/fanfold/fanfold/cluster"
	"github.com/fanfold/fanfold/jepsen-lite/child"
	apiv1 "github.com/fanfold/fanfold/sdk/api/v1"
)

// Spare is a slot for nodes that join and leave the cluster. Each node in it gets a new ID and data
// directory. Nemeses ignore spares, because the workload's goroutine owns them.
type Spare struct {
	Place     string // the name of its host in the network
	API, Raft string
	// ID is the current or most recent node, or "" before the first Join.
	ID      string
	Process *child.Process
	log     string
	starts  int
}

// Former is a node that has left the cluster.
type Former struct {
	ID, Data, Archive string
	Applied           uint64 // its log is known to be committed up to this index
}

// dirs returns the data and archive directories of the slot's current node.
func (s *Site) dirs(p *Spare) (data, archive string) {
	data = filepath.Join(s.cfg.Dir, p.ID)
	return data, data + "-cut"
}

// Join starts a new node in a slot. It joins the cluster through the initial nodes.
func (s *Site) Join(p *Spare) error {
	doors, err := s.doorsOf(p.Place)
	if err != nil {
		return err
	}
	p.starts++
	p.ID = fmt.Sprintf("%s.%d", p.Place, p.starts)
	data, archive := s.dirs(p)
	args := append([]string{"--join", strings.Join(s.Addresses(), ","), "--doors", doors.String(), "--archive", archive}, s.cfg.NodeArgs...)
	if err := s.secrets.issue(p.ID); err != nil {
		return err
	}
	args = append(args, s.secrets.node(p.ID)...)
	node := child.Node{ID: p.ID, Name: "node " + p.ID, Data: data, Log: p.log, API: p.API, Raft: p.Raft}
	p.Process, err = launcher(s.cfg.NodeCommand, nil).Start(node, args...)
	return err
}

// Leave stops the node in a slot, usually after its removal, and adds it to s.Formers for the
// checkers. applied is a lower bound on its applied index.
func (s *Site) Leave(ctx context.Context, p *Spare, applied uint64) error {
	var err error
	if p.Process.Running() {
		err = p.Process.Stop(ctx)
		if p.Process.ExitCode() == cluster.ExitRemoved { // it noticed its removal
			err = nil
		}
	}
	data, archive := s.dirs(p)
	s.Formers = append(s.Formers, Former{ID: p.ID, Data: data, Archive: archive, Applied: applied})
	p.Process = nil
	return err
}

const nonVoterPlace = "nv"

// slots returns the spares and the non-voter.
func (s *Site) slots() []*Spare {
	if s.NonVoter == nil {
		return s.Spares
	}
	return append(slices.Clone(s.Spares), s.NonVoter)
}

// startNonVoter starts the non-voter, if the site has one, and waits until it is a member.
func (s *Site) startNonVoter(ctx context.Context) error {
	p := s.NonVoter
	if p == nil {
		return nil
	}
	if err := s.Join(p); err != nil {
		return err
	}
	joined := child.Poll(ctx, func() bool {
		st, err := s.Status(ctx, p.Node())
		return err == nil && slices.ContainsFunc(st.GetNodes(), func(n *apiv1.Node) bool { return n.GetId() == p.ID && !n.GetVoter() })
	})
	if !joined {
		return fmt.Errorf("node %s has not joined as a non-voter: see %s", p.ID, p.log)
	}
	return nil
}

// Node describes the slot's current node, for calls to it.
func (p *Spare) Node() *Node { return &Node{ID: p.ID, API: p.API, Raft: p.Raft, Process: p.Process} }

// closeSpares kills the nodes that are still running in spare slots.
func (s *Site) closeSpares() {
	for _, p := range s.slots() {
		if p.Process != nil && p.Process.Running() {
			p.Process.Kill()
		}
	}
}
