package tokens

import (
	"maps"

	"github.com/fanfold/fanfold/fsm/fsmpb"
	"github.com/fanfold/fanfold/fsm/kernel"
)

// DeleteToken revokes a token. Deleting the last token turns authentication off.
//
// Refusals: NOT_FOUND, CONFLICT (it is the last admin token without an expiry, and other tokens
// exist).
func (t Tx) DeleteToken(c *fsmpb.DeleteToken) kernel.Answer {
	set := currentSet(t.M).Load()
	if set == nil || set.all[c.Name] == nil {
		return kernel.No(kernel.CodeNotFound, "there is no token %q: `fanfold token list` lists them", kernel.Truncate(c.Name, 255))
	}
	if set.all[c.Name].permanentAdmin() && len(set.nodeSecrets) == 1 && len(set.all) > 1 {
		return kernel.No(kernel.CodeConflict, "token %q is the last admin token without an expiry: create another first, or revoke it after all other tokens", c.Name)
	}
	all := maps.Clone(set.all)
	delete(all, c.Name)
	t.Del(keyToken(c.Name))
	if len(all) == 0 {
		t.Del(keyNodes())
	}
	t.publish(newSet(all, set.nodeKey))
	return kernel.Answer{}
}
