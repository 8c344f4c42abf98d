package runcmd

import (
	"context"
	"errors"
	"net/netip"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/fanfold/fanfold/cluster"
	"github.com/fanfold/fanfold/cmd/fanfold/internal/cli"
	"github.com/fanfold/fanfold/cmd/fanfold/internal/exit"
)

func TestIdentify_FindsThisHostOrAsks(t *testing.T) {
	type dns = map[string]string
	elsewhere := dns{"a": "10.0.1.1", "b.example": "10.0.1.2", "c": "10.0.1.3"}
	stale := dns{"a": "127.0.1.1", "b.example": "10.0.1.2", "c": "10.0.0.2"} // a has got the address of c
	for _, c := range []struct {
		name, machine, chosen, stored string
		dns                           dns
		hadPeers, restarts            bool   // restarts: the error lets a supervisor try again
		want                          string // ID=API address, or a part of the error
	}{
		{name: "own address", machine: "a", dns: dns{"c": "10.0.0.2"}, want: "c=c:7400"},
		{name: "loopback", dns: dns{"a": "127.0.1.1"}, want: "a=a:7400"},
		{name: "a clone's stale hosts file", dns: dns{"a": "127.0.1.1", "c": "10.0.0.2"}, want: "c=c:7400"},
		{name: "NAT, short name", machine: "B", dns: elsewhere, want: "b.example=b.example:7400"},
		{name: "NAT, long name", machine: "c.example", dns: elsewhere, want: "c=c:7400"},
		{name: "ambiguous", machine: "a", dns: dns{"a": "127.0.0.1", "c": "127.0.0.2"}, want: "a, c all seem"},
		{name: "unknown", machine: "z", dns: elsewhere, want: "with --id"},
		{name: "DNS is down", machine: "z", want: "no such host", restarts: true},
		{name: "chosen", chosen: "c", dns: dns{"a": "10.0.0.2"}, want: "c=c:7400"},
		{name: "chosen wrongly", chosen: "n1", want: "not in --hosts"},
		{name: "stored, without DNS", machine: "a", stored: "c", want: "c=c:7400"},
		{name: "on the wrong host", machine: "a", stored: "c", dns: elsewhere, want: "but this machine is a"},
		{name: "stored and chosen", machine: "a", stored: "c", chosen: "c", dns: elsewhere, want: "c=c:7400"},
		{name: "a member, stale DNS", machine: "a", stored: "a", hadPeers: true, dns: stale, want: "a=a:7400"},
		{name: "a nameless member, stale DNS", stored: "a", hadPeers: true, dns: stale, want: "a=a:7400"},
		{name: "a member's disk on the wrong host", machine: "c", stored: "a", hadPeers: true, dns: stale,
			want: "but this machine is c"},
		{name: "restored, stale DNS", machine: "a", stored: "a", dns: stale, want: "correct DNS", restarts: true},
		{name: "renamed, stale DNS", machine: "z", stored: "n1", dns: elsewhere, want: "with --id", restarts: true},
		{name: "renamed", stored: "n1", dns: dns{"a": "10.0.0.2"}, want: "n1=a:7400"},
		{name: "renamed and chosen", stored: "n1", chosen: "c", want: "n1=c:7400"},
	} {
		m := machine{name: c.machine, addresses: []netip.Addr{netip.MustParseAddr("10.0.0.2")}}
		m.hadPeers = c.hadPeers
		m.note = t.Logf
		m.lookup = func(_ context.Context, _, host string) ([]netip.Addr, error) {
			if c.dns[host] == "" {
				return nil, errors.New("no such host")
			}
			return []netip.Addr{netip.MustParseAddr(c.dns[host])}, nil
		}
		peers, err := cli.ParseHosts([]string{"a", "B.example", "c"})
		if err != nil {
			t.Fatal(err)
		}
		id, err := m.identify(t.Context(), peers, c.chosen, c.stored)
		got := ""
		for _, p := range peers {
			if p.ID == id {
				got = id + "=" + p.APIAddress
			}
		}
		if err != nil {
			got = err.Error()
			if code, _ := exit.Of(err); (code != exit.Usage) != c.restarts {
				t.Errorf("%s: got exit code %d, want a restart: %t", c.name, code, c.restarts)
			}
		}
		if !strings.Contains(got, c.want) {
			t.Errorf("%s: got %q, want %q", c.name, got, c.want)
		}
	}
}

func TestIdentify_AnEmptyNodeWaitsForStaleDNS(t *testing.T) {
	for staleFor, want := range map[time.Duration]string{time.Minute: "a", time.Hour: "c"} {
		synctest.Test(t, func(t *testing.T) {
			own := netip.MustParseAddr("10.0.0.2")
			corrected := time.Now().Add(staleFor)
			warnings := 0
			m := machine{name: "a", addresses: []netip.Addr{own}, note: func(string, ...any) { warnings++ }}
			m.lookup = func(_ context.Context, _, host string) ([]netip.Addr, error) {
				if isStale := time.Now().Before(corrected); isStale == (host == "c") {
					return []netip.Addr{own}, nil
				}
				return []netip.Addr{netip.MustParseAddr("10.0.0.3")}, nil
			}
			id, err := m.identify(t.Context(), []cluster.Peer{{ID: "a"}, {ID: "c"}}, "", "")
			if id != want || err != nil || warnings != 1 {
				t.Errorf("stale for %v: got %q, %v and %d warnings, want %q and one", staleFor, id, err, warnings, want)
			}
		})
	}
}
