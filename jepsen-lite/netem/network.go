package netem

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"net"
	"slices"
	"strings"
	"sync"
	"time"
)

// Network is a set of links between named hosts. Its methods are safe for concurrent use.
type Network struct {
	mu     sync.Mutex
	routes map[route]*direction
	doors  map[door]*proxy
}

// route identifies a direction between two hosts.
type route struct{ from, to string }

// door identifies a proxy by its route and its destination address.
type door struct {
	route
	target string
}

// New makes a network without hosts.
func New() *Network {
	return &Network{routes: map[route]*direction{}, doors: map[door]*proxy{}}
}

// Door returns the address of a proxy that carries one host's connections to another. from and to
// name the hosts, and target is the address to connect to. It starts the proxy on first use.
func (n *Network) Door(from, to, target string) (string, error) {
	n.mu.Lock()
	defer n.mu.Unlock()
	d := door{route{from, to}, target}
	if p := n.doors[d]; p != nil {
		return p.address.String(), nil
	}
	p, err := newProxy(target, n.direction(route{from, to}), n.direction(route{to, from}))
	if err != nil {
		return "", fmt.Errorf("netem: open a proxy from %s to %s: %w", from, to, err)
	}
	n.doors[d] = p
	return p.address.String(), nil
}

func (n *Network) direction(w route) *direction {
	d := n.routes[w]
	if d == nil {
		d = newDirection()
		n.routes[w] = d
	}
	return d
}

// Set sets the fault for data sent from one host to another, whichever opened the connection.
func (n *Network) Set(from, to string, f Fault) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.direction(route{from, to}).set(f)
}

// Heal removes every fault.
func (n *Network) Heal() {
	n.mu.Lock()
	defer n.mu.Unlock()
	for _, d := range n.routes {
		d.set(Fault{})
	}
}

// Reset resets every connection between two hosts, and returns the number of sockets it closed.
func (n *Network) Reset(a, b string) (streams int) {
	n.mu.Lock()
	defer n.mu.Unlock()
	for d, p := range n.doors {
		if d.route == (route{a, b}) || d.route == (route{b, a}) {
			streams += p.reset()
		}
	}
	return streams
}

// Held returns the number of bytes from one host to another that were cut off or delayed. It shows
// whether a fault had an effect.
func (n *Network) Held(from, to string) int64 {
	n.mu.Lock()
	defer n.mu.Unlock()
	return n.direction(route{from, to}).held.Load()
}

// Forwarded returns the number of bytes delivered from one host to another.
func (n *Network) Forwarded(from, to string) int64 {
	n.mu.Lock()
	defer n.mu.Unlock()
	return n.direction(route{from, to}).forwarded.Load()
}

// Close stops all proxies and waits for their goroutines.
func (n *Network) Close() error {
	n.mu.Lock()
	defer n.mu.Unlock()
	var errs []error
	for _, p := range n.doors {
		errs = append(errs, p.close())
	}
	return errors.Join(errs...)
}

// Doors is one host's routing table. It maps the advertised address of another host to a door: the
// proxy that carries this host's traffic to that address. Other addresses are dialed directly.
type Doors map[string]string

// String encodes d for ParseDoors.
func (d Doors) String() string {
	var pairs []string
	for _, address := range slices.Sorted(maps.Keys(d)) {
		pairs = append(pairs, address+"="+d[address])
	}
	return strings.Join(pairs, ",")
}

// ParseDoors parses comma-separated address=door pairs.
func ParseDoors(text string) (Doors, error) {
	d := Doors{}
	for pair := range strings.SplitSeq(text, ",") {
		if pair == "" {
			continue
		}
		address, door, ok := strings.Cut(pair, "=")
		if !ok {
			return nil, fmt.Errorf("netem: invalid proxy %q: expected address=proxy", pair)
		}
		d[address] = door
	}
	return d, nil
}

// DialContext dials an address through its door, if it has one.
func (d Doors) DialContext(ctx context.Context, network, address string) (net.Conn, error) {
	if door, ok := d[address]; ok {
		address = door
	}
	return (&net.Dialer{Timeout: 5 * time.Second}).DialContext(ctx, network, address)
}
