package cluster

import (
	"bytes"
	"errors"
	"testing"
	"testing/synctest"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/fanfold/fanfold/cluster/backup"
	"github.com/fanfold/fanfold/fsm"
	"github.com/fanfold/fanfold/fsm/fsmpb"
)

func TestChangesAfter_LeadToTheStateAndOpenNoCluster(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		must := func(err error) {
			t.Helper()
			if err != nil {
				t.Fatal(err)
			}
		}
		w := newWorld(t, "n1")
		w.start("n1", func(c *Config) { c.TrailingLogs = 1 })
		n := w.leader("n1")
		token, err := fsm.EncodeEntry(0, []*fsmpb.Command{{Kind: &fsmpb.Command_SetToken{SetToken: &fsmpb.SetToken{
			Name: "root", Sha256: make([]byte, 32), Role: uint32(fsm.RoleAdmin), Nodes: []byte("what the nodes know each other by")}}}})
		must(errors.Join(err, n.instance.Load().raft.Apply(token, 0).Error()))
		w.submit(n)
		synctest.Wait()

		answer, err := n.changesAfter(0)
		must(err)
		changes, err := backup.ReadChanges(bytes.NewReader(answer), 0)
		must(err)
		m, err := fsm.Open(vfs.NewMem(), "copy", fsm.Options{Logger: testLogger()})
		must(err)
		defer m.Close()
		at, members := n.Machine().Configuration()
		must(m.SetConfiguration(at, 1, members))
		for _, c := range changes {
			_, err := LogRecord{Index: c.Index, Term: c.Term, Command: len(c.Data) > 0, Data: c.Data}.Apply(m)
			must(err)
		}
		var got, want bytes.Buffer
		_, err = m.WriteBackup(&got)
		must(err)
		_, err = n.Machine().WriteBackup(&want)
		must(err)
		if !bytes.Equal(got.Bytes(), want.Bytes()) {
			t.Error("the changes lead to another state")
		}
		if n.Machine().Tokens().IsNode(m.Tokens().NodeSecret()) {
			t.Error("who has the changes can pass for a node")
		}

		must(n.instance.Load().raft.Snapshot().Error())
		if _, err := n.changesAfter(0); !errors.Is(err, backup.ErrLogCut) {
			t.Errorf("of a log that was cut: %v", err)
		}
	})
}
