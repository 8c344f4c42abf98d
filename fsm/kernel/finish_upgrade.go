package kernel

import "github.com/fanfold/fanfold/fsm/fsmpb"

// FoundCluster is what the first entry of a new cluster has: its name, and the newest version that all founders know.
func FoundCluster(id [16]byte, version uint32) []*fsmpb.Command {
	commands := []*fsmpb.Command{{Kind: &fsmpb.Command_InitCluster{InitCluster: &fsmpb.InitCluster{Id: id[:]}}}}
	if version == Version1 { // whose programs do not know the other command
		return commands
	}
	return append([]*fsmpb.Command{FinishUpgrade(version)}, commands...)
}

// FinishUpgrade is the command that raises the version of the cluster.
func FinishUpgrade(version uint32) *fsmpb.Command {
	return &fsmpb.Command{Kind: &fsmpb.Command_FinishUpgrade{FinishUpgrade: &fsmpb.FinishUpgrade{Version: version}}}
}

// LiftVersion raises the version of the cluster. One that it has, or had, changes nothing. A program that does not know the
// version stops: from here on it would do something else than the others.
func LiftVersion(t *Tx, c *fsmpb.FinishUpgrade) Answer {
	checkVersion(c.Version)
	before := t.M.State.version
	t.M.State.version = max(before, c.Version)
	if before < VersionExactCounts && t.Since(VersionExactCounts) {
		t.recount()
	}
	if before < t.M.State.version {
		t.M.features.Upgraded(t, before)
	}
	return Answer{}
}
