package api

import (
	"context"
	"errors"
	"slices"
	"strconv"
	"time"

	"github.com/fanfold/fanfold/cluster/internal/api/authz"
	"github.com/fanfold/fanfold/cluster/internal/api/convert"
	"github.com/fanfold/fanfold/cluster/internal/authprobe"
	"github.com/fanfold/fanfold/cluster/secret"
	"github.com/fanfold/fanfold/cluster/statusview"
	"github.com/fanfold/fanfold/engine"
	"github.com/fanfold/fanfold/fsm"
	apiv1 "github.com/fanfold/fanfold/sdk/api/v1"
	"github.com/fanfold/fanfold/sdk/api/v1/apiv1connect"
)

var _ = declare("ClusterStatus", policy{
	roles: authz.Read | authz.Work | authz.Join, scope: authz.Unscoped, status: true,
})

// VerifyLeaderHeader makes ClusterStatus fail unless a quorum confirms that the node leads.
const VerifyLeaderHeader = "Fanfold-Verify-Leader"

// ClusterStatus returns this node's view of the cluster. It works without a leader.
func (s *server) ClusterStatus(
	ctx context.Context, req *apiv1.ClusterStatusRequest,
) (*apiv1.ClusterStatusResponse, error) {
	if err := s.pacer.Wait(ctx); err != nil { // every client asks every node while it looks for the leader
		return nil, s.fail(err)
	}
	if err := s.authorize(ctx, req); err != nil {
		return nil, s.fail(err)
	}
	a := authz.FromContext(ctx)
	if a.StatusOnly() && (!req.GetBrief() || req.GetWithInternalErrors()) {
		return nil, s.fail(authz.ErrMissedTokens)
	}
	if requestHeader(ctx).Get(VerifyLeaderHeader) != "" {
		eng, err := s.leaderEngine()
		if err == nil {
			err = eng.VerifyLeader(ctx)
		}
		if err != nil {
			return nil, s.fail(err)
		}
	}
	st := s.host.Status()
	res := briefStatus(&st)
	res.Proxied = s.proxied(ctx)
	switch {
	case len(a.Scope.Namespaces) > 0 || a.Role == fsm.RoleWork: // the rest covers all namespaces
	case req.GetWithInternalErrors():
		stored, err := s.host.Machine().StoredIncidents() // after Status, so that it covers AppliedIndex
		if err != nil {
			return nil, s.fail(err)
		}
		if last := st.LastIncidents; len(last) > 0 && (len(stored) == 0 || stored[len(stored)-1].Index < last[0].Index) {
			stored = append(stored, last...)
		}
		res.InternalErrors = convert.InternalErrors(stored)
	case !req.GetBrief():
		s.addStatusDetails(res, &st)
		if s.cfg.Exposed {
			setResponseHeader(ctx, secret.ExposedHeader, "1")
		}
		if state := s.cfg.SecretFile(); state != "" {
			setResponseHeader(ctx, secret.FileHeader, state)
		}
	}
	setResponseHeader(ctx, authprobe.ChecksHeader, "1")
	setResponseHeader(ctx, MinVersionHeader, strconv.Itoa(int(st.MinVersion)))
	return res, nil
}

// briefStatus converts the part of a status that every caller may see.
func briefStatus(st *Status) *apiv1.ClusterStatusResponse {
	res := &apiv1.ClusterStatusResponse{
		ClusterId: st.ClusterID, NodeId: st.NodeID, LeaderId: st.LeaderID, LeaderAddress: st.LeaderAddress,
		Term: st.Term, CommitIndex: st.CommitIndex, AppliedIndex: st.AppliedIndex, FlushedIndex: st.FlushedIndex,
		FirstLogIndex: st.FirstLogIndex, LastLogIndex: st.LastLogIndex, LogBytes: st.LogBytes,
		Version: st.Version, ClusterVersion: st.ClusterVersion, NewestVersion: st.NewestVersion, NowMs: st.ClockMS,
		ElapsedMs: st.ElapsedMS, WallMs: st.WallMS,
		MembersIndex: st.MembersIndex, Process: st.Process, Advertised: st.Advertised, Founders: st.Founders,
		DiskFull: st.DiskFull,
		Disk: &apiv1.NodeDisk{
			FreeBytes: st.Disk.FreeBytes, ReservedBytes: st.Disk.ReservedBytes, Rejecting: st.Disk.Rejecting,
			PausedMs: st.Disk.PausedMS,
		},
		Connections: &apiv1.NodeConnections{
			Open: st.Load.Streams, Limit: st.Load.MaxStreams, Refused: st.Load.RejectedStreams,
		},
		AbsentFounders: st.AbsentFounders, SnapshotTooLarge: st.SnapshotTooLarge, RestorePaused: st.RestorePaused,
		VerifiedIndex: st.VerifiedIndex, DivergedIndex: st.DivergedIndex, DisputedIndex: st.DisputedIndex,
	}
	res.Disk.SyncMicros, res.Disk.Slow = uint64(st.Disk.SyncTime.Microseconds()), st.Disk.Slow
	for _, n := range st.Nodes {
		res.Nodes = append(res.Nodes, &apiv1.Node{Id: n.ID, RaftAddress: n.RaftAddress, ApiAddress: n.APIAddress,
			Voter: n.Voter, Leader: n.Leader, Reachable: n.Reachable, AppliedIndex: n.AppliedIndex,
			NewestVersion: n.NewestVersion, Behind: n.Behind, StalledMs: n.Stalled.Milliseconds(),
			ClockAheadMs: n.ClockAhead.Milliseconds()})
	}
	res.Protection = &apiv1.Protection{
		FailuresTolerated: statusview.FailuresTolerated(res),
		RestorableUntilMs: st.Restorable.UntilMS, BackupBrokenMs: st.Restorable.BrokenMS,
	}
	return res
}

// addStatusDetails adds the part that covers all namespaces.
func (s *server) addStatusDetails(res *apiv1.ClusterStatusResponse, st *Status) {
	v := s.host.Machine().View()
	res.Counters = convert.Counters(v.Counters())
	res.Disk.StateBytes, res.Disk.KeptBytes = st.Disk.StateBytes, st.Disk.KeptBytes
	convert.AddIncidents(res, s.host.Machine(), v)
	for _, l := range s.host.Machine().SharedLimits(v) {
		res.SharedLimits = append(res.SharedLimits,
			&apiv1.SharedLimit{Name: l.Name, Used: l.Used, Limit: l.Limit, Namespace: l.Namespace})
	}
	res.Safeguards = s.safeguards(st)
	if st.DiskFull || st.Disk.Rejecting != "" || st.Disk.PausedMS != 0 {
		if d, err := v.LargestData(); err == nil { // the status is of use without it
			res.Largest = &apiv1.StoredData{Namespace: d.Namespace, Queue: d.Queue, Kind: d.Kind, Bytes: d.Bytes}
		}
	}
	v.Close()
}

// membershipError turns a plain error of a membership change into a rejection, because its message
// is meant for the caller.
func membershipError(err error) error {
	var refusal *fsm.Refusal
	switch {
	case err == nil, errors.As(err, &refusal), errors.Is(err, engine.ErrNotLeader), errors.Is(err, engine.ErrOutcomeUnknown),
		errors.Is(err, context.Canceled), errors.Is(err, context.DeadlineExceeded):
		return err
	}
	return convert.Refuse(fsm.CodeInvalid, err.Error())
}

var _ = declare("AddNode", policy{roles: authz.Join, scope: authz.Cluster, audit: true, beforeUpgrade: true})

func (s *server) AddNode(ctx context.Context, req *apiv1.AddNodeRequest) (*apiv1.AddNodeResponse, error) {
	return onLeader(ctx, s, req, apiv1connect.FanfoldClient.AddNode,
		func(ctx context.Context, eng *engine.Engine, q *apiv1.AddNodeRequest) (*apiv1.AddNodeResponse, error) {
			if err := convert.CheckName("node id", q.GetId()); err != nil {
				return nil, err
			}
			if q.GetRaftAddress() == "" || q.GetApiAddress() == "" {
				return nil, convert.Invalid("a node needs Raft and API addresses that the other nodes can reach")
			}
			// Every node announces its addresses at each start. That is audited only if they have
			// changed.
			known := slices.ContainsFunc(s.host.Status().Nodes, func(n NodeStatus) bool {
				return n.ID == q.GetId() && n.RaftAddress == q.GetRaftAddress() && n.APIAddress == q.GetApiAddress() && n.Voter
			})
			id, err := s.host.AddNode(ctx, q.GetId(), q.GetRaftAddress(), q.GetApiAddress(), q.GetClusterId())
			if err == nil && !known {
				err = eng.Note(ctx)
			}
			return &apiv1.AddNodeResponse{ClusterId: id}, membershipError(err)
		})
}

var _ = declare("RemoveNode", policy{roles: authz.Admin, scope: authz.Cluster, audit: true, beforeUpgrade: true})

func (s *server) RemoveNode(ctx context.Context, req *apiv1.RemoveNodeRequest) (*apiv1.RemoveNodeResponse, error) {
	return onLeader(ctx, s, req, apiv1connect.FanfoldClient.RemoveNode,
		func(ctx context.Context, eng *engine.Engine, q *apiv1.RemoveNodeRequest) (*apiv1.RemoveNodeResponse, error) {
			if err := convert.CheckName("node id", q.GetId()); err != nil {
				return nil, err
			}
			if err := eng.Note(ctx); err != nil { // audit first: this node may be the one removed
				return nil, err
			}
			return &apiv1.RemoveNodeResponse{}, membershipError(s.host.RemoveNode(ctx, q.GetId()))
		})
}

var _ = declare("TransferLeadership", policy{
	roles: authz.Operate, scope: authz.Cluster, audit: true, beforeUpgrade: true,
})

func (s *server) TransferLeadership(
	ctx context.Context, req *apiv1.TransferLeadershipRequest,
) (*apiv1.TransferLeadershipResponse, error) {
	return onLeader(ctx, s, req, apiv1connect.FanfoldClient.TransferLeadership,
		func(ctx context.Context, eng *engine.Engine, q *apiv1.TransferLeadershipRequest) (*apiv1.TransferLeadershipResponse, error) {
			if err := eng.Note(ctx); err != nil { // audit first: afterwards another node leads
				return nil, err
			}
			return &apiv1.TransferLeadershipResponse{}, membershipError(s.host.TransferLeadership(ctx, q.GetTo()))
		})
}

var _ = declare("FinishUpgrade", policy{roles: authz.Admin, scope: authz.Cluster, audit: true, beforeUpgrade: true})

func (s *server) FinishUpgrade(
	ctx context.Context, req *apiv1.FinishUpgradeRequest,
) (*apiv1.FinishUpgradeResponse, error) {
	return onLeader(ctx, s, req, apiv1connect.FanfoldClient.FinishUpgrade,
		func(ctx context.Context, eng *engine.Engine, q *apiv1.FinishUpgradeRequest) (*apiv1.FinishUpgradeResponse, error) {
			early := s.host.Machine().Version() < fsm.VersionAudit
			version, err := s.host.FinishUpgrade(ctx, eng)
			if err == nil && early {
				err = eng.Note(s.withAuditEvent(ctx, q))
			}
			return &apiv1.FinishUpgradeResponse{Version: version}, err
		})
}

var _ = declare("HashState", policy{roles: authz.Operate, scope: authz.Cluster, beforeUpgrade: true})

// HashState makes all replicas hash their state at one index, and returns the leader's hash.
func (s *server) HashState(ctx context.Context, req *apiv1.HashStateRequest) (*apiv1.HashStateResponse, error) {
	return onLeader(ctx, s, req, apiv1connect.FanfoldClient.HashState,
		func(ctx context.Context, eng *engine.Engine, q *apiv1.HashStateRequest) (*apiv1.HashStateResponse, error) {
			index, err := s.requestHash(ctx, eng, q)
			if err != nil {
				return nil, err
			}
			hash, known := s.host.NodeHash(ctx, index)
			if !known {
				return nil, context.Cause(ctx)
			}
			return &apiv1.HashStateResponse{Index: index, Hash: hash}, nil
		})
}

func (s *server) requestHash(ctx context.Context, eng *engine.Engine, q *apiv1.HashStateRequest) (uint64, error) {
	if q.GetOneRange() {
		return s.host.HashNextRange(ctx, eng)
	}
	return eng.HashState(ctx)
}

var _ = declare("NodeHash", policy{roles: authz.Read, scope: authz.Cluster})

// NodeHash returns the hash of the called node. It is never forwarded.
func (s *server) NodeHash(ctx context.Context, req *apiv1.NodeHashRequest) (*apiv1.NodeHashResponse, error) {
	if err := s.authorize(ctx, req); err != nil {
		return nil, s.fail(err)
	}
	wait := min(time.Duration(max(0, req.GetWaitMs()))*time.Millisecond, waitMax)
	ctx, cancel := context.WithTimeout(ctx, wait)
	defer cancel()
	hash, known := s.host.NodeHash(ctx, req.GetIndex())
	return &apiv1.NodeHashResponse{
		Index: req.GetIndex(), Hash: hash, Known: known, NodeId: s.host.Status().NodeID,
	}, nil
}
