package api

import (
	"context"
	"errors"
	"slices"
	"time"

	"connectrpc.com/connect"

	"github.com/fanfold/fanfold/cluster/api/internal/authz"
	"github.com/fanfold/fanfold/engine"
	"github.com/fanfold/fanfold/fsm"
	apiv1 "github.com/fanfold/fanfold/sdk/api/v1"
	"github.com/fanfold/fanfold/sdk/api/v1/apiv1connect"
)

var _ = declare("ListWorkers", policy{roles: authz.Read, scope: authz.Namespace})

func (s *server) ListWorkers(ctx context.Context, req *connect.Request[apiv1.ListWorkersRequest]) (*connect.Response[apiv1.ListWorkersResponse], error) {
	return reading(ctx, s, req, stale(req.Msg.GetConsistency()), apiv1connect.FanfoldClient.ListWorkers,
		func(v *fsm.View, q *apiv1.ListWorkersRequest) (*apiv1.ListWorkersResponse, error) {
			ns, err := namespaceOf(q.GetNamespace())
			if err != nil {
				return nil, err
			}
			all, err := v.Sessions()
			if err != nil {
				return nil, err
			}
			res := &apiv1.ListWorkersResponse{Index: v.Index()}
			for i := range all {
				if all[i].Namespace != ns {
					continue
				}
				w := s.withDeclaredQueues(worker(&all[i]))
				if q.GetWithRunning() {
					if err := addRunning(w, v); err != nil {
						return nil, err
					}
				}
				res.Workers = append(res.Workers, w)
			}
			return res, nil
		})
}

var _ = declare("ListQueues", policy{roles: authz.Read, scope: authz.Namespace})

func (s *server) ListQueues(ctx context.Context, req *connect.Request[apiv1.ListQueuesRequest]) (*connect.Response[apiv1.ListQueuesResponse], error) {
	return reading(ctx, s, req, stale(req.Msg.GetConsistency()), apiv1connect.FanfoldClient.ListQueues,
		func(v *fsm.View, q *apiv1.ListQueuesRequest) (*apiv1.ListQueuesResponse, error) {
			ns, err := namespaceOf(q.GetNamespace())
			if err != nil {
				return nil, err
			}
			all, err := v.Queues()
			if err != nil {
				return nil, err
			}
			res := &apiv1.ListQueuesResponse{Index: v.Index()}
			for i := range all {
				if all[i].Namespace == ns {
					res.Queues = append(res.Queues, queue(&all[i]))
				}
			}
			s.addWaits(res.GetQueues()...)
			return res, nil
		})
}

var _ = declare("ClusterStatus", policy{roles: authz.Read | authz.Work | authz.Join, scope: authz.Unscoped})

// ClusterStatus is what the answering node knows, also when there is no leader to ask.
func (s *server) ClusterStatus(ctx context.Context, req *connect.Request[apiv1.ClusterStatusRequest]) (*connect.Response[apiv1.ClusterStatusResponse], error) {
	if err := s.may(ctx, req.Msg); err != nil {
		return nil, s.fail(err)
	}
	st := s.h.Status()
	res := &apiv1.ClusterStatusResponse{
		ClusterId: st.ClusterID, NodeId: st.NodeID, LeaderId: st.LeaderID, LeaderAddress: st.LeaderAddress, Term: st.Term,
		CommitIndex: st.CommitIndex, AppliedIndex: st.AppliedIndex, FlushedIndex: st.FlushedIndex,
		FirstLogIndex: st.FirstLogIndex, LastLogIndex: st.LastLogIndex, LogBytes: st.LogBytes,
		Version: st.Version, ClusterVersion: st.ClusterVersion, NewestVersion: st.NewestVersion, NowMs: st.ClockMS, ElapsedMs: st.ElapsedMS, WallMs: st.WallMS,
		MembersIndex: st.MembersIndex, Process: st.Process, Advertised: st.Advertised, Founders: st.Founders, DiskFull: st.DiskFull,
		Disk:    &apiv1.NodeDisk{FreeBytes: st.Disk.FreeBytes, ReservedBytes: st.Disk.ReservedBytes, Rejecting: st.Disk.Rejecting},
		Proxied: s.proxied(ctx), AbsentFounders: st.AbsentFounders,
		VerifiedIndex: st.VerifiedIndex, DivergedIndex: st.DivergedIndex, DisputedIndex: st.DisputedIndex,
	}
	if a := actorOf(ctx); !req.Msg.GetBrief() && (a == nil || len(a.bound.Namespaces) == 0 && a.role != fsm.RoleWork) { // they count the jobs of all namespaces
		v := s.h.Machine().View()
		res.Counters = counters(v.Counters())
		res.Disk.StateBytes, res.Disk.KeptBytes = st.Disk.StateBytes, st.Disk.KeptBytes
		addIncidents(res, s.h.Machine(), v)
		v.Close()
	}
	for _, n := range st.Nodes {
		res.Nodes = append(res.Nodes, &apiv1.Node{Id: n.ID, RaftAddress: n.RaftAddress, ApiAddress: n.APIAddress,
			Voter: n.Voter, Leader: n.Leader, Reachable: n.Reachable, AppliedIndex: n.AppliedIndex, NewestVersion: n.NewestVersion, Behind: n.Behind,
			ClockAheadMs: n.ClockAhead.Milliseconds()})
	}
	return connect.NewResponse(res), nil
}

// membership makes a plain error of the node's membership calls a refusal: it is written for the caller.
func membership(err error) error {
	var refusal *fsm.Refusal
	switch {
	case err == nil, errors.As(err, &refusal), errors.Is(err, engine.ErrNotLeader), errors.Is(err, engine.ErrOutcomeUnknown),
		errors.Is(err, context.Canceled), errors.Is(err, context.DeadlineExceeded):
		return err
	}
	return refuse(fsm.CodeInvalid, err.Error())
}

var _ = declare("AddNode", policy{roles: authz.Join, scope: authz.Cluster, audit: true})

func (s *server) AddNode(ctx context.Context, req *connect.Request[apiv1.AddNodeRequest]) (*connect.Response[apiv1.AddNodeResponse], error) {
	return onLeader(ctx, s, req, apiv1connect.FanfoldClient.AddNode,
		func(ctx context.Context, eng *engine.Engine, q *apiv1.AddNodeRequest) (*apiv1.AddNodeResponse, error) {
			if err := checkName("node id", q.GetId()); err != nil {
				return nil, err
			}
			if q.GetRaftAddress() == "" || q.GetApiAddress() == "" {
				return nil, invalid("a node needs Raft and API addresses that the other nodes can reach")
			}
			known := slices.ContainsFunc(s.h.Status().Nodes, func(n NodeStatus) bool { // a node says at each start where it is
				return n.ID == q.GetId() && n.RaftAddress == q.GetRaftAddress() && n.APIAddress == q.GetApiAddress() && n.Voter
			})
			id, err := s.h.AddNode(ctx, q.GetId(), q.GetRaftAddress(), q.GetApiAddress(), q.GetClusterId())
			if err == nil && !known {
				err = eng.Note(ctx)
			}
			return &apiv1.AddNodeResponse{ClusterId: id}, membership(err)
		})
}

var _ = declare("RemoveNode", policy{roles: authz.Admin, scope: authz.Cluster, audit: true})

func (s *server) RemoveNode(ctx context.Context, req *connect.Request[apiv1.RemoveNodeRequest]) (*connect.Response[apiv1.RemoveNodeResponse], error) {
	return onLeader(ctx, s, req, apiv1connect.FanfoldClient.RemoveNode,
		func(ctx context.Context, eng *engine.Engine, q *apiv1.RemoveNodeRequest) (*apiv1.RemoveNodeResponse, error) {
			if err := checkName("node id", q.GetId()); err != nil {
				return nil, err
			}
			if err := eng.Note(ctx); err != nil { // before: it may be this node that goes
				return nil, err
			}
			return &apiv1.RemoveNodeResponse{}, membership(s.h.RemoveNode(ctx, q.GetId()))
		})
}

var _ = declare("TransferLeadership", policy{roles: authz.Operate, scope: authz.Cluster, audit: true})

func (s *server) TransferLeadership(ctx context.Context, req *connect.Request[apiv1.TransferLeadershipRequest]) (*connect.Response[apiv1.TransferLeadershipResponse], error) {
	return onLeader(ctx, s, req, apiv1connect.FanfoldClient.TransferLeadership,
		func(ctx context.Context, eng *engine.Engine, q *apiv1.TransferLeadershipRequest) (*apiv1.TransferLeadershipResponse, error) {
			if err := eng.Note(ctx); err != nil { // before: afterwards another node leads
				return nil, err
			}
			return &apiv1.TransferLeadershipResponse{}, membership(s.h.TransferLeadership(ctx, q.GetTo()))
		})
}

var _ = declare("FinishUpgrade", policy{roles: authz.Admin, scope: authz.Cluster, audit: true})

func (s *server) FinishUpgrade(ctx context.Context, req *connect.Request[apiv1.FinishUpgradeRequest]) (*connect.Response[apiv1.FinishUpgradeResponse], error) {
	return onLeader(ctx, s, req, apiv1connect.FanfoldClient.FinishUpgrade,
		func(ctx context.Context, eng *engine.Engine, q *apiv1.FinishUpgradeRequest) (*apiv1.FinishUpgradeResponse, error) {
			early := s.h.Machine().Version() < fsm.VersionAudit
			version, err := s.h.FinishUpgrade(ctx, eng)
			if err == nil && early {
				err = eng.Note(s.deed(ctx, q))
			}
			return &apiv1.FinishUpgradeResponse{Version: version}, err
		})
}

var _ = declare("HashState", policy{roles: authz.Operate, scope: authz.Cluster})

// HashState makes all replicas hash their state at one index, and answers with the leader's hash.
func (s *server) HashState(ctx context.Context, req *connect.Request[apiv1.HashStateRequest]) (*connect.Response[apiv1.HashStateResponse], error) {
	return onLeader(ctx, s, req, apiv1connect.FanfoldClient.HashState,
		func(ctx context.Context, eng *engine.Engine, _ *apiv1.HashStateRequest) (*apiv1.HashStateResponse, error) {
			index, err := eng.HashState(ctx)
			if err != nil {
				return nil, err
			}
			hash, known := s.h.NodeHash(ctx, index)
			if !known {
				return nil, context.Cause(ctx)
			}
			return &apiv1.HashStateResponse{Index: index, Hash: hash}, nil
		})
}

var _ = declare("NodeHash", policy{roles: authz.Read, scope: authz.Cluster})

// NodeHash answers for the asked node itself: it is never forwarded.
func (s *server) NodeHash(ctx context.Context, req *connect.Request[apiv1.NodeHashRequest]) (*connect.Response[apiv1.NodeHashResponse], error) {
	if err := s.may(ctx, req.Msg); err != nil {
		return nil, s.fail(err)
	}
	wait := min(time.Duration(max(0, req.Msg.GetWaitMs()))*time.Millisecond, waitMax)
	ctx, cancel := context.WithTimeout(ctx, wait)
	defer cancel()
	hash, known := s.h.NodeHash(ctx, req.Msg.GetIndex())
	return connect.NewResponse(&apiv1.NodeHashResponse{Index: req.Msg.GetIndex(), Hash: hash, Known: known, NodeId: s.h.Status().NodeID}), nil
}
