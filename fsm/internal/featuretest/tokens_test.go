package featuretest

import (
	"bytes"
	"crypto/sha256"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/fanfold/fanfold/fsm"
	"github.com/fanfold/fanfold/fsm/fsmpb"
	"github.com/fanfold/fanfold/fsm/fsmtest"
	"github.com/fanfold/fanfold/fsm/internal/kernel"
	"github.com/fanfold/fanfold/fsm/internal/meta"
	"github.com/fanfold/fanfold/fsm/internal/refusal"
	"github.com/fanfold/fanfold/fsm/internal/tokens"
	"github.com/fanfold/fanfold/fsm/internal/txn"
)

func setToken(name, secret string, role tokens.Role, expires int64) *fsmpb.Command {
	sum := sha256.Sum256([]byte(secret))
	return &fsmpb.Command{Kind: &fsmpb.Command_SetToken{SetToken: &fsmpb.SetToken{Name: name, Sha256: sum[:], Role: uint32(role), ExpiresMs: expires}}}
}

func revoke(name string) *fsmpb.Command {
	return &fsmpb.Command{Kind: &fsmpb.Command_DeleteToken{DeleteToken: &fsmpb.DeleteToken{Name: name}}}
}

// A permanent admin token must always remain, or nobody could ever create another token.
func TestTokens_SomebodyCanAlwaysMakeTheNext(t *testing.T) {
	h := fsmtest.NewHarness(t)
	h.Refused(setToken("root", "s", tokens.Admin, 0), refusal.CodeInvalid) // version 1 has no tokens
	h.Apply(kernel.FinishUpgrade(meta.Version))
	if h.M.Tokens() != nil {
		t.Fatal("a new cluster asks for tokens")
	}
	h.Refused(setToken("ci", "c", tokens.Submit, 0), refusal.CodeConflict)
	h.Refused(setToken("root", "s", tokens.Admin, h.Wall()+1000), refusal.CodeConflict)
	h.Accepted(h.Apply(setToken("root", "s", tokens.Admin, 0), setToken("ci", "c", tokens.Submit, h.Wall()+1000)))
	if a := h.Apply(setToken("ci", "c", tokens.Submit, h.Wall()+1000)).Answers[0]; a.Refusal != nil || !a.Existing {
		t.Errorf("the same token again: %+v", a)
	}
	h.Refused(setToken("ci", "other", tokens.Submit, 0), refusal.CodeConflict)
	h.Refused(setToken("third", "c", tokens.Submit, 0), refusal.CodeConflict)
	h.Refused(revoke("root"), refusal.CodeConflict)
	h.Accepted(h.Apply(setToken("second", "x", tokens.Admin, 0), revoke("root")))
	h.Refused(revoke("root"), refusal.CodeNotFound)
	h.Reopen()
	h.Accepted(h.Apply(revoke("ci"), revoke("second")))
	if h.M.Tokens() != nil {
		t.Error("without a token left the cluster still asks for one")
	}
	h.Replay(2)
}

func TestSet_ATokenHoldsUntilItExpires(t *testing.T) {
	h := fsmtest.NewHarness(t)
	h.Apply(kernel.FinishUpgrade(meta.Version))
	now := h.Wall()
	h.Accepted(h.Apply(setToken("root", "s", tokens.Admin, 0), setToken("ci", "c", tokens.Submit, now+1000)))
	all := h.M.Tokens()
	if x, ok := all.Find("c", now+999); !ok || x.Name != "ci" || x.Role != tokens.Submit {
		t.Errorf("found %+v, %v", x, ok)
	}
	for _, bad := range []struct {
		secret string
		at     int64
	}{{"c", now + 1000}, {"C", now}, {"", now}, {all.NodeSecret(), now}} {
		if x, ok := all.Find(bad.secret, bad.at); ok {
			t.Errorf("%q at %d is the token %s", bad.secret, bad.at-now, x.Name)
		}
	}
	if !all.IsNode(all.NodeSecret()) || all.IsNode("s") || all.IsNode("node-") {
		t.Error("a node does not know another one")
	}
}

// A backup contains the hashes of all tokens, but must not let its reader impersonate a node.
func TestSet_ABackupMakesNoNode(t *testing.T) {
	h := fsmtest.NewHarness(t)
	h.Apply(kernel.FinishUpgrade(meta.Version))
	first := setToken("root", "s", tokens.Admin, 0)
	first.GetSetToken().Nodes = []byte("random")
	h.Accepted(h.Apply(first, setToken("backup", "b", tokens.Backup, 0)))
	h.Reopen()
	var backup bytes.Buffer
	if _, err := h.M.WriteBackup(&backup); err != nil {
		t.Fatal(err)
	}
	if bytes.Contains(backup.Bytes(), []byte("random")) {
		t.Error("a backup has what nodes know each other by")
	}
	restored, _, err := fsm.Restore(vfs.NewMem(), "x", &backup, txn.Options{CheckInvariants: true})
	if err != nil {
		t.Fatal(err)
	}
	defer restored.Close()
	if h.M.Tokens().IsNode(restored.Tokens().NodeSecret()) || !h.M.Tokens().IsNode(h.M.Tokens().NodeSecret()) {
		t.Error("a backup tells how nodes call")
	}
	h.Replay(2)
}

// Version 2 rejects scoped tokens, because its binaries would treat them as unscoped.
func TestTokens_AtVersion2(t *testing.T) {
	h := fsmtest.NewHarness(t)
	h.Apply(kernel.FinishUpgrade(meta.Version2))
	bounded, keyed := setToken("ci", "c", tokens.Submit, 0), setToken("second", "x", tokens.Admin, 0)
	bounded.GetSetToken().Queues = []string{"mail"}
	keyed.GetSetToken().Nodes = []byte("random")
	h.Accepted(h.Apply(setToken("root", "s", tokens.Admin, 0)))
	for _, c := range []*fsmpb.Command{bounded, keyed, setToken("backup", "b", tokens.Backup, 0)} {
		h.Refused(c, refusal.CodeInvalid)
	}
	before := h.M.Tokens().NodeSecret()
	h.Apply(kernel.FinishUpgrade(meta.Version))
	h.Accepted(h.Apply(bounded, keyed))
	h.Reopen()
	if h.M.Tokens().IsNode(before) {
		t.Error("nodes still know each other by what a backup tells")
	}
	h.Replay(2)
}

// The name of an expired token can be reused. Otherwise short-lived tokens would fill the list.
func TestSetToken_AnExpiredNameIsFree(t *testing.T) {
	h := fsmtest.NewHarness(t)
	h.Apply(kernel.FinishUpgrade(meta.Version))
	h.Accepted(h.Apply(setToken("root", "s", tokens.Admin, 0), setToken("n4", "old", tokens.Join, h.Wall()+1000)))
	h.Refused(setToken("n4", "new", tokens.Join, h.Wall()+9000), refusal.CodeConflict)
	h.Now += 2000
	h.Accepted(h.Apply(setToken("n4", "new", tokens.Join, h.Wall()+9000)))
	if got, ok := h.M.Tokens().Find("new", h.Wall()); !ok || got.Name != "n4" || len(h.M.Tokens().List()) != 2 {
		t.Errorf("%+v, %v", got, ok)
	}
	h.Replay(2)
}

func TestSetToken_TheMetricsRoleWaitsForItsVersionAndHasNoScope(t *testing.T) {
	h := fsmtest.NewHarness(t)
	h.Apply(kernel.FinishUpgrade(meta.VersionMetricsRole - 1))
	h.Accepted(h.Apply(setToken("root", "s", tokens.Admin, 0)))
	h.Refused(setToken("prometheus", "p", tokens.Metrics, 0), refusal.CodeInvalid)
	h.Apply(kernel.FinishUpgrade(meta.VersionMetricsRole))
	scoped := setToken("prometheus", "p", tokens.Metrics, 0)
	scoped.GetSetToken().Queues = []string{"mail"}
	h.Refused(scoped, refusal.CodeInvalid)
	h.Accepted(h.Apply(setToken("prometheus", "p", tokens.Metrics, 0)))
}
