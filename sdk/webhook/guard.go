package webhook

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"time"
)

// ErrForbidden means that a receiver's host resolves to an address that deliveries may not go to.
var ErrForbidden = errors.New("webhook: forbidden address")

// forbidden lists the networks that a webhook must not reach: loopback, private networks, cloud
// metadata services, and the ranges that translate to these. It follows IANA's special-purpose
// address registries.
var forbidden = prefixes(
	"0.0.0.0/8", "10.0.0.0/8", "100.64.0.0/10", "127.0.0.0/8", "169.254.0.0/16", "172.16.0.0/12", "192.0.0.0/24", "192.0.2.0/24",
	"192.88.99.0/24", "192.168.0.0/16", "198.18.0.0/15", "198.51.100.0/24", "203.0.113.0/24", "224.0.0.0/4", "240.0.0.0/4",
	"192.31.196.0/24", "192.52.193.0/24", "192.175.48.0/24", // anycast services
	"168.63.129.16/32", // Azure's internal platform service, whose address looks public
	"2001::/23", "2001:db8::/32", "2002::/16", "2620:4f:8000::/48", "3fff::/20",
)

var (
	// public6 is IPv6's global unicast range. All other addresses are local, special or reserved.
	public6 = netip.MustParsePrefix("2000::/3")
	// nat64 addresses embed an IPv4 address in their last four bytes. On IPv6-only networks, the
	// names of IPv4-only receivers resolve to them (DNS64, RFC 6052).
	nat64 = netip.MustParsePrefix("64:ff9b::/96")
)

func prefixes(all ...string) (out []netip.Prefix) {
	for _, p := range all {
		out = append(out, netip.MustParsePrefix(p))
	}
	return out
}

// Guard is a dialer that connects only to public addresses, to prevent server-side request forgery
// (SSRF). It dials the exact address that it has checked, which defeats DNS rebinding.
type Guard struct {
	// Allow lists non-public networks that may be dialed. Default: none.
	Allow []netip.Prefix
	// Resolve looks up a host's addresses. Default: the system resolver.
	Resolve func(ctx context.Context, host string) ([]netip.Addr, error)
	// Dial connects to an ip:port address. Default: TCP with a 5 s timeout.
	Dial func(ctx context.Context, network, address string) (net.Conn, error)
}

// Allowed reports whether deliveries may go to an address.
func (g *Guard) Allowed(a netip.Addr) bool {
	a = a.Unmap().WithZone("")
	if !a.IsValid() {
		return false
	}
	for _, p := range g.Allow {
		if p.Contains(a) {
			return true
		}
	}
	if nat64.Contains(a) {
		b := a.As16()
		return g.Allowed(netip.AddrFrom4([4]byte(b[12:])))
	}
	for _, p := range forbidden {
		if p.Contains(a) {
			return false
		}
	}
	return a.Is4() || public6.Contains(a)
}

// DialContext is for http.Transport. It fails unless all addresses of the host are allowed.
func (g *Guard) DialContext(ctx context.Context, network, address string) (net.Conn, error) {
	host, port, err := net.SplitHostPort(address)
	if err != nil {
		return nil, err
	}
	addresses, err := g.resolve(ctx, host)
	if err != nil {
		return nil, err
	}
	if len(addresses) == 0 {
		return nil, fmt.Errorf("webhook: %s has no address", host)
	}
	for _, a := range addresses {
		if !g.Allowed(a) {
			leads := fmt.Sprint(a.Unmap())
			if leads != host {
				leads = host + ", which is " + leads + ","
			}
			return nil, fmt.Errorf("%w: %s is not public; allow it with the node's --webhook-allow", ErrForbidden, leads)
		}
	}
	dial := g.Dial
	if dial == nil {
		dial = (&net.Dialer{Timeout: 5 * time.Second}).DialContext
	}
	var failed []error
	for _, a := range addresses[:min(len(addresses), maxDialAttempts)] {
		conn, err := dial(ctx, network, net.JoinHostPort(a.Unmap().String(), port))
		if err == nil {
			return conn, nil
		}
		failed = append(failed, err)
	}
	return nil, errors.Join(failed...)
}

// maxDialAttempts limits how many of a host's addresses are tried.
const maxDialAttempts = 4

func (g *Guard) resolve(ctx context.Context, host string) ([]netip.Addr, error) {
	if a, err := netip.ParseAddr(host); err == nil {
		return []netip.Addr{a}, nil
	}
	if g.Resolve != nil {
		return g.Resolve(ctx, host)
	}
	return net.DefaultResolver.LookupNetIP(ctx, "ip", host)
}
