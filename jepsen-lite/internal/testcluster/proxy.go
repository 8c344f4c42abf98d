package testcluster

import (
	"errors"
	"net"

	"github.com/fanfold/fanfold/jepsen-lite/netem"
)

// proxy is a load balancer on the host Client. Its clients speak plain HTTP, even to a secure site.
type proxy struct {
	*netem.Balancer
	firewall net.Listener // stands in for the nodes: it accepts connections and never reads them
}

func (s *Site) newProxy() (*proxy, error) {
	if s.cfg.OlderCommand != nil {
		return nil, errors.New("testcluster: a proxy cannot be combined with an older release")
	}
	dial, err := s.secrets.upstream(s.doors.DialContext)
	if err != nil {
		return nil, err
	}
	firewall, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		return nil, err
	}
	balancer, err := netem.NewBalancer(s.Addresses(), dial)
	if err != nil {
		return nil, errors.Join(err, firewall.Close())
	}
	return &proxy{balancer, firewall}, nil
}

func (p *proxy) close() error {
	if p == nil {
		return nil
	}
	return errors.Join(p.Close(), p.firewall.Close())
}

// entrance returns the cluster addresses and the routing table for a client or worker on a host.
func (s *Site) entrance(host string) (addresses []string, doors netem.Doors, err error) {
	if doors, err = s.doorsOf(host); err != nil || s.proxy == nil {
		return s.Addresses(), doors, err
	}
	for address := range doors {
		doors[address] = s.proxy.firewall.Addr().String()
	}
	if host != Client {
		doors[s.proxy.Address], err = s.Net.Door(host, Client, s.proxy.Address)
	}
	return []string{s.proxy.Address}, doors, err
}
