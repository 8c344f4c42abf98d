package site

import (
	"context"
	"fmt"
	"path/filepath"
	"strings"

	"github.com/fanfold/fanfold/cluster"
	"github.com/fanfold/fanfold/jepsen-lite/child"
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

// Leave stops a node that has been removed from the cluster, and adds it to s.Formers for the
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

// closeSpares kills the nodes that are still running in spare slots.
func (s *Site) closeSpares() {
	for _, p := range s.Spares {
		if p.Process != nil && p.Process.Running() {
			p.Process.Kill()
		}
	}
}
