package netem

import (
	"context"
	"fmt"
	"maps"
	"net"
	"slices"
	"strings"
	"time"
)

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
			return nil, fmt.Errorf("netem: door %q is not of the form address=door", pair)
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
