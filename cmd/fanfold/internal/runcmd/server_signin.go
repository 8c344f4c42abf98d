package runcmd

import (
	"log/slog"
	"net/netip"
	"os"
	"strings"

	"github.com/spf13/pflag"

	"github.com/fanfold/fanfold/cluster"
	"github.com/fanfold/fanfold/cmd/fanfold/internal/exit"
)

// signInFlags configure how dashboard users authenticate.
type signInFlags struct {
	roles, proxies []string
	user, groups   string

	provider   cluster.SSOProvider
	secretFile string
}

func (f *signInFlags) add(flags *pflag.FlagSet) {
	flags.StringSliceVar(&f.roles, "people-roles", nil, "roles of dashboard users and groups, such as "+
		"user:ann@example.com=admin,group:eu=operate:eu+eu-test,domain:example.com=read; the first match wins, and * matches everyone")
	flags.StringSliceVar(&f.proxies, "people-proxy", nil,
		"addresses of a trusted authenticating proxy, such as 10.0.0.5 or 10.1.0.0/16")
	flags.StringVar(&f.user, "people-user-header", "X-Forwarded-User", "header in which the proxy sends the user name")
	flags.StringVar(&f.groups, "people-groups-header", "X-Forwarded-Groups",
		"header in which the proxy sends comma-separated groups")
	flags.StringVar(&f.provider.Issuer, "oidc-issuer", "", "OpenID Connect issuer URL, for single sign-on to the dashboard")
	flags.StringVar(&f.provider.ClientID, "oidc-client", "", "OpenID Connect client ID")
	flags.StringVar(&f.secretFile, "oidc-secret-file", "",
		"file with the OpenID Connect client secret (the same on all nodes)")
	flags.StringVar(&f.provider.Address, "oidc-url", "",
		"public URL of the dashboard, such as https://fanfold.example.com/ui/; the redirect URI is oidc-done under it")
	flags.StringVar(&f.provider.UserClaim, "oidc-user-claim", "email", "claim that contains the user name")
	flags.StringVar(&f.provider.GroupsClaim, "oidc-groups-claim", "groups",
		"claim that contains the user's groups; a dot selects a nested claim")
	flags.StringSliceVar(&f.provider.Scopes, "oidc-scopes", []string{"profile", "email"},
		"scopes to request in addition to openid")
}

// config returns the sign-in configuration, or nil if no sign-in method is set.
func (f *signInFlags) config() (*cluster.SSO, error) {
	if len(f.proxies) == 0 && f.provider.Issuer == "" {
		if len(f.roles) > 0 {
			return nil, exit.Usagef("--people-roles requires a sign-in method: --people-proxy or --oidc-issuer")
		}
		return nil, nil
	}
	p := new(cluster.SSO)
	if f.provider.Issuer != "" {
		if f.secretFile != "" {
			secret, err := os.ReadFile(f.secretFile)
			if err != nil {
				return nil, exit.With(exit.Usage, "", err)
			}
			f.provider.ClientSecret = strings.TrimSpace(string(secret))
		}
		if err := f.provider.Open(); err != nil {
			return nil, exit.With(exit.Usage, "set --oidc-issuer, --oidc-client, --oidc-secret-file and --oidc-url", err)
		}
		p.Provider = &f.provider
	}
	if len(f.proxies) > 0 {
		p.Proxy = &cluster.SSOProxy{User: f.user, Groups: f.groups}
	}
	for _, text := range f.proxies {
		at, err := netip.ParsePrefix(text)
		if one, addrErr := netip.ParseAddr(text); addrErr == nil {
			at, err = one.Prefix(one.BitLen())
		}
		if err != nil {
			return nil, exit.Usagef("invalid --people-proxy %q: expected an address or a network, such as 10.0.0.5 or 10.1.0.0/16", text)
		}
		p.Proxy.At = append(p.Proxy.At, at)
	}
	for _, text := range f.roles {
		r, err := cluster.ParseSSORule(text)
		if err != nil {
			return nil, exit.Usagef("--people-roles: %v", err)
		}
		p.Rules = append(p.Rules, r)
	}
	if len(p.Rules) == 0 {
		return nil, exit.Usagef("--people-roles is required to give signed-in users a role, such as *=read")
	}
	return p, nil
}

// logRules shows how the node reads each rule, because a name without a prefix is ambiguous.
func logRules(logger *slog.Logger, p *cluster.SSO) {
	if p == nil {
		return
	}
	for _, r := range p.Rules {
		logger.Info("sign-in rule", "rule", r.Who, "matches", p.Matches(r), "role", r.Role.String(),
			"namespaces", r.Namespaces)
	}
}
