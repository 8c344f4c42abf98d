package operatortest

import (
	"context"
	"fmt"
	"net/http"
	"slices"
	"time"

	"github.com/fanfold/fanfold/cluster"
	"github.com/fanfold/fanfold/sdk"
	"github.com/fanfold/fanfold/sdk/api/v1/apiv1connect"
)

// procedure returns the instructions of docs/operations.md, security.md, backup.md or
// guides/embedding.md for a step.
func (r *run) procedure(step Step) []action {
	members := r.members()
	n := members[step.Subject%len(members)]
	switch step.Procedure {
	case Grow:
		return r.grow(n)
	case Add:
		return r.add(r.newNode(), withJoin)
	case Replace:
		return r.replace(n)
	case Remove:
		return []action{r.remove(n, nil), r.awaitExit(n)}
	case LoseDisk:
		actions := []action{r.crash(n), r.switchOn(n), r.erase(n, emptied)}
		if step.Slip == ReusedID {
			actions = append(actions, r.reuseID(n))
		}
		return append(actions, r.start(n, asBefore), r.awaitVoter(n))
	case Maintain:
		return []action{r.transferFrom(n), r.stop(n), r.advanceLog(), r.start(n, asBefore), r.awaitVoter(n)}
	case Move:
		return []action{r.stop(n), r.advanceLog(), r.readdress(n), r.deploy(), r.start(n, asBefore), r.awaitVoter(n)}
	case MoveAll:
		return slices.Concat(each(members, r.stop), each(members, r.readdress), r.startAll(members))
	case Renew:
		return r.renewCertificates()
	case RotateCA:
		return slices.Concat(r.rotateCA(), r.rotateCA(), r.rotateCA())
	case RotateTokens:
		return r.rotateTokens()
	case RestoreAll:
		actions := slices.Concat(r.backUpAndRestore(members), r.startAll(members))
		// A majority must serve without waiting for the last node.
		return slices.Insert(actions, len(actions)-len(members), r.resume(members))
	case RestoreOne:
		return r.restoreOne(n)
	}
	panic(fmt.Sprintf("operator: unknown procedure %q", step.Procedure))
}

// install creates the cluster that a plan starts with.
func (r *run) install() []action {
	founders := minVoters
	how := withPeers
	if r.plan.Steps[0].Procedure == Grow {
		founders = 1
		how = alone
	}
	var actions []action
	for range founders {
		n := r.newNode()
		r.locked(func() { n.membership = voter })
		actions = append(actions, r.start(n, how))
	}
	actions = append(actions, r.deploy(), r.createToken(sdk.RoleAdmin), r.deploy())
	actions = append(actions, r.createToken(sdk.RoleSubmit), r.createToken(sdk.RoleWork), r.deploy())
	actions = append(actions, r.startBackup(), r.fillState(), r.advanceLog())
	return append(actions, r.checks()...)
}

func (r *run) add(n *node, how seeding) []action {
	return []action{r.start(n, how), r.deploy(), r.awaitVoter(n)}
}

// grow ends by giving every node --peers. Without it, the first would start a second cluster after
// the loss of its disk.
func (r *run) grow(first *node) []action {
	second := r.newNode()
	third := r.newNode()
	actions := slices.Concat(r.add(second, withJoin), r.add(third, withJoin))
	for _, n := range []*node{first, second, third} {
		actions = append(actions, r.stop(n), r.start(n, withPeers), r.awaitRestart(n))
	}
	return actions
}

// replace adds a node, and removes the failed one. The failed machine then comes back to life.
func (r *run) replace(dead *node) []action {
	revive := r.onMachine("start the replaced node", dead, func() error {
		r.launch(dead)
		return nil
	})
	successor := r.newNode()
	actions := append([]action{r.crash(dead)}, r.add(successor, withJoin)...)
	return append(actions, r.remove(dead, successor), r.switchOn(dead), revive, r.awaitExit(dead))
}

func (r *run) startAll(nodes []*node) []action {
	start := func(n *node) action { return r.start(n, withPeers) }
	return slices.Concat([]action{r.deploy()}, each(nodes, start), each(nodes, r.awaitRestart))
}

// backUpAndRestore replaces the cluster with a stopped one that has the given members. A step with a
// slip restores the continuous backup, and any other a single file.
func (r *run) backUpAndRestore(onto []*node) []action {
	var point time.Time
	attempts := 0
	members := r.members()
	backUp := action{name: "back up", span: callTime, try: func(ctx context.Context) error {
		attempts++
		through := members[attempts%len(members)]
		point = time.Now()
		return r.site.Backup(ctx, through.api(), r.certificatesOf(clientName), r.tokens[sdk.RoleAdmin].secret)
	}}
	from := r.site.Restore
	var slip action
	if kind := r.takeSlip(); kind != "" {
		backUp = r.awaitRestorable(&point)
		slip = r.restoreSlip(kind, members)
		from = func(peers []cluster.Peer) error { return r.shell.RestoreFrom(r.backup.dir, peers) }
	}
	restore := action{name: "restore", try: func(context.Context) error {
		r.mu.Lock()
		defer r.mu.Unlock()
		r.must(from(peersOf(onto)))
		r.jobs.restoredTo(point)
		r.clusterID = ""
		for _, n := range onto {
			n.membership = voter
		}
		return nil
	}}
	erase := func(n *node) action { return r.erase(n, outside) }
	return slices.Concat([]action{backUp}, each(members, r.stop), each(members, erase),
		[]action{r.stopBackup(), slip, restore, r.startBackup()})
}

func (r *run) restoreOne(first *node) []action {
	members := r.members()
	// Every node's --peers lists them all, although the restored cluster has one member.
	start := func(n *node) action {
		return r.onMachine("start", n, func() error {
			if n != first {
				n.membership = joining
			}
			n.command = r.commandOf(n, alone)
			n.command.Peers = peersOf(members)
			r.launch(n)
			return nil
		})
	}
	actions := append(r.backUpAndRestore([]*node{first}), start(first), r.resume([]*node{first}), r.awaitRestart(first))
	for _, n := range members {
		if n != first {
			actions = append(actions, start(n), r.awaitVoter(n))
		}
	}
	return actions
}

// resume ends the pause of a restored cluster.
func (r *run) resume(members []*node) action {
	attempts := 0
	return action{name: "resume", try: func(ctx context.Context) error {
		attempts++
		through := members[attempts%len(members)]
		token := r.tokens[sdk.RoleAdmin].secret
		status, body := r.request(ctx, through.api(), apiv1connect.FanfoldResumeClusterProcedure, "{}", token)
		if status != http.StatusOK {
			return fmt.Errorf("status %d: %s", status, body)
		}
		return nil
	}}
}

func each(nodes []*node, instruction func(*node) action) (actions []action) {
	for _, n := range nodes {
		actions = append(actions, instruction(n))
	}
	return actions
}
