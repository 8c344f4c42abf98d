// Package foreigncluster finds other clusters at the addresses where a node expects its own.
//
// It uses only calls that earlier releases have too, and sends no token, which another cluster
// would not know.
package foreigncluster

import (
	"context"
	"fmt"
	"net/http"
	"slices"
	"sync"
	"time"

	"connectrpc.com/connect"

	apiv1 "github.com/fanfold/fanfold/sdk/api/v1"
	"github.com/fanfold/fanfold/sdk/api/v1/apiv1connect"
	"github.com/fanfold/fanfold/sdk/api/wire"
)

const (
	// TTL is how long a rival counts after its address has gone silent. One lost answer must not
	// release a node, because a moment of service is enough to dispatch every waiting job.
	TTL = 15 * time.Second
	// askTimeout is how long a silent address delays a check.
	askTimeout = 2 * time.Second
	// maxResponse limits a brief status.
	maxResponse = 1 << 20
	// codeOtherCluster rejects a call whose wire.ClusterHeader does not name the node's cluster.
	codeOtherCluster = "NOT_LEADER"
)

// Rival is another cluster that has answered at an API address.
type Rival struct {
	Address string
	status  *apiv1.ClusterStatusResponse // nil if it requires a token for that
	seenAt  time.Time
}

// String describes the cluster for an operator.
func (r Rival) String() string {
	if r.status == nil {
		return r.Address + " answers as another cluster (`fanfold cluster status` with a token shows which)"
	}
	return fmt.Sprintf("%s answers as cluster %.32s (members: %d)", r.Address, r.status.ClusterId, len(r.status.Nodes))
}

// Find asks all addresses, and returns the clusters other than own. previous is the result of the
// last call. The client must add no token.
func Find(ctx context.Context, client *http.Client, addresses []string, own string, previous []Rival) []Rival {
	ctx, cancel := context.WithTimeout(ctx, askTimeout)
	defer cancel()
	found := make([]Rival, len(addresses))
	var asked sync.WaitGroup
	for at, address := range addresses {
		asked.Go(func() {
			status, foreign, err := ask(ctx, client, address, own)
			earlier := slices.IndexFunc(previous, func(r Rival) bool { return r.Address == address })
			switch {
			case foreign:
				found[at] = Rival{Address: address, status: status, seenAt: time.Now()}
			case err != nil && earlier >= 0 && time.Since(previous[earlier].seenAt) <= TTL:
				found[at] = previous[earlier]
			}
		})
	}
	asked.Wait()
	return slices.DeleteFunc(found, func(r Rival) bool { return r.Address == "" })
}

// ask reports whether the node at an address belongs to a cluster other than own. An empty node
// does not. After an error it is unknown.
func ask(
	ctx context.Context, client *http.Client, address, own string,
) (status *apiv1.ClusterStatusResponse, foreign bool, err error) {
	method := connect.NewClient[apiv1.ClusterStatusRequest, apiv1.ClusterStatusResponse](client,
		"http://"+address+apiv1connect.FanfoldClusterStatusProcedure, connect.WithReadMaxBytes(maxResponse))
	brief := &apiv1.ClusterStatusRequest{Brief: true}
	res, err := method.CallUnary(ctx, connect.NewRequest(brief))
	if err == nil {
		return res.Msg, res.Msg.ClusterId != "" && res.Msg.ClusterId != own, nil
	}
	if connect.CodeOf(err) != connect.CodeUnauthenticated {
		return nil, false, err
	}
	// A node with tokens has a cluster, and compares that with the header before it asks for one.
	req := connect.NewRequest(brief)
	req.Header().Set(wire.ClusterHeader, own)
	if _, err := method.CallUnary(ctx, req); wire.ErrorInfo(err).GetCode() == codeOtherCluster {
		return nil, true, nil
	}
	return nil, false, err
}
