package bench

import (
	"context"
	"errors"
	"fmt"
	"net"
	"slices"

	"github.com/fanfold/fanfold/jepsen-lite/netem"
	"github.com/fanfold/fanfold/sdk"
)

// chooseEntryAddress selects the only address that clients may dial, if Via is set.
func (m *machine) chooseEntryAddress() (err error) {
	all := m.cluster.Addresses()
	switch m.Via {
	case "":
	case "follower":
		i := slices.IndexFunc(all, func(address string) bool { return address != m.leader.API })
		if i < 0 {
			return errors.New("--via follower needs --nodes 3")
		}
		m.entryAddress = all[i]
	case "http":
		if m.TLS {
			return errors.New("--via http cannot be combined with --secure")
		}
		if m.balancer, err = netem.NewBalancer(all, nil); err == nil {
			m.entryAddress = m.balancer.Address
		}
	default:
		return fmt.Errorf("--via is %q: use follower or http", m.Via)
	}
	return err
}

func (m *machine) newClient(namespace string) (*sdk.Client, error) {
	config := sdk.ClientConfig{Addresses: m.cluster.Addresses(), Namespace: namespace, Certificates: m.certs}
	if m.entryAddress != "" {
		config.Addresses = []string{m.entryAddress}
		config.Dialer = func(ctx context.Context, network, address string) (net.Conn, error) {
			if address != m.entryAddress {
				return nil, &net.OpError{Op: "dial", Net: network, Err: errors.New("only one address is reachable")}
			}
			return new(net.Dialer).DialContext(ctx, network, address)
		}
	}
	return sdk.NewClient(config)
}
