package apiclient

import (
	"context"
	"net/http"
	"slices"
	"strings"
	"sync"
	"time"

	apiv1 "github.com/fanfold/fanfold/sdk/api/v1"
	"github.com/fanfold/fanfold/sdk/api/v1/apiv1connect"
	"github.com/fanfold/fanfold/sdk/api/wire"
)

const (
	// headStart is how long an address may stay silent before the next one is probed as well.
	headStart = 200 * time.Millisecond
	// probeTimeout limits the test of an address that a node has advertised.
	probeTimeout = time.Second
)

// via separates the ID of a member from the address of the node that relays requests to it.
const via = " via "

// responsive returns the index of the address to try first: the one that last responded, or else
// the first that responds now. Some calls may take minutes, and must not wait at a frozen node.
func (c *Client) responsive(ctx context.Context) int {
	if n := c.preferred.Load(); n > 0 || len(c.addresses) == 1 {
		return int(max(n-1, 0))
	}
	ctx, cancel := context.WithTimeout(ctx, tryTimeouts[0])
	defer cancel()
	answers := make(chan int, len(c.addresses))
	for next, pending := 0, 0; next < len(c.addresses) || pending > 0; {
		var later <-chan time.Time
		if i := next; i < len(c.addresses) {
			next++
			pending++
			later = time.After(headStart)
			go func() {
				if c.isLive(ctx, c.addresses[i]) {
					answers <- i
				} else {
					answers <- -1
				}
			}()
		}
		select {
		case i := <-answers:
			pending--
			if i >= 0 {
				return i
			}
		case <-later:
		}
	}
	return 0
}

// isLive reports whether an address responds at all.
func (c *Client) isLive(ctx context.Context, address string) bool {
	base, _ := c.baseURL(address)
	request, err := http.NewRequestWithContext(ctx, http.MethodGet, base+"/livez", nil)
	if err != nil {
		return false
	}
	res, err := c.http.Do(request)
	return err == nil && res.Body.Close() == nil
}

func (c *Client) status(ctx context.Context, address string) *apiv1.ClusterStatusResponse {
	ctx, cancel := context.WithTimeout(ctx, probeTimeout)
	defer cancel()
	res, err := c.At(address).ClusterStatus(ctx, &apiv1.ClusterStatusRequest{Brief: true})
	if err != nil {
		return nil
	}
	return res
}

// leaderOf returns the URL of the leader that the node at address has named. It returns "" unless
// that URL leads to the same cluster from this machine.
func (c *Client) leaderOf(ctx context.Context, address, named string) string {
	to, may := c.follow(named)
	if !may {
		return ""
	}
	given := slices.ContainsFunc(c.addresses, func(a string) bool { base, _ := c.baseURL(a); return base == to })
	if given { // it may be out of reach all the same
		probe, cancel := context.WithTimeout(ctx, probeTimeout)
		defer cancel()
		if !c.isLive(probe, to) {
			return ""
		}
	} else {
		here, there := c.status(ctx, address), c.status(ctx, to)
		if here == nil || there == nil || here.GetClusterId() != there.GetClusterId() {
			return ""
		}
	}
	return to
}

// Members returns an address, for At and Get, of each member in status. It is the member's own
// address if that leads to the right node from this machine. Otherwise it is a relay through one of
// the client's addresses.
func (c *Client) Members(ctx context.Context, status *apiv1.ClusterStatusResponse) []string {
	relay := c.addresses[c.responsive(ctx)]
	addresses := make([]string, len(status.GetNodes()))
	var probes sync.WaitGroup
	for i, node := range status.GetNodes() {
		addresses[i] = node.GetId() + via + relay
		if _, may := c.follow(node.GetApiAddress()); !may {
			continue
		}
		probes.Go(func() {
			if there := c.status(ctx, node.GetApiAddress()); there.GetClusterId() == status.GetClusterId() && there.GetNodeId() == node.GetId() {
				addresses[i] = node.GetApiAddress()
			}
		})
	}
	probes.Wait()
	return addresses
}

// Relayed reports whether an address from Members leads through another node.
func Relayed(address string) bool { return strings.Contains(address, via) }

// requester sends the requests for one address.
type requester struct {
	client *Client
	member string // the ID of the member to relay to, if any
}

func (c *Client) requester(address string) (r requester, base string, err error) {
	r.client = c
	if member, relay, relayed := strings.Cut(address, via); relayed {
		r.member, address = member, relay
	}
	base, err = c.baseURL(address)
	return r, base, err
}

// Do implements connect.HTTPClient.
func (q requester) Do(r *http.Request) (res *http.Response, err error) {
	r.Header.Set(wire.AddressHeader, r.URL.Host)
	if q.member != "" {
		r.Header.Set(wire.NodeHeader, q.member)
	}
	if path := r.URL.Path; strings.HasSuffix(path, apiv1connect.FanfoldWatchJobProcedure) ||
		strings.HasSuffix(path, apiv1connect.FanfoldReadValueProcedure) {
		res, err = wire.KeepAlive(q.client.http.Do, r, tryTimeouts[0])
	} else {
		res, err = q.client.http.Do(r)
	}
	if err == nil && (res.StatusCode == http.StatusOK || res.StatusCode >= http.StatusBadGateway) {
		q.client.answered.Store(true)
	}
	return res, err
}
