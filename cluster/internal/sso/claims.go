package sso

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/coreos/go-oidc/v3/oidc"
	"golang.org/x/oauth2"
)

const googleIssuer = "https://accounts.google.com"

// claims are those of an ID token or of UserInfo.
type claims map[string]any

// get returns a claim by its name, or by a path such as Keycloak's realm_access.roles.
func (c claims) get(name string) any {
	if value, ok := c[name]; ok {
		return value
	}
	outer, inner, _ := strings.Cut(name, ".")
	if nested, ok := c[outer].(map[string]any); ok {
		return claims(nested).get(inner)
	}
	return nil
}

func (c claims) text(name string) string {
	text, _ := c.get(name).(string)
	return text
}

func (c claims) is(name string) bool { return c[name] == true || c[name] == "true" }

// fromEntra recognizes Entra ID by its tenant ID. It never sends email_verified.
func (c claims) fromEntra() bool { return c.text("tid") != "" && c["email_verified"] == nil }

func (c claims) emailVerified() bool { return c.is("email_verified") || c.is("xms_edov") }

// omits reports whether the provider says that it has left a claim out, as Entra ID does for a user
// in more than 200 groups.
func (c claims) omits(name string) bool {
	elsewhere, _ := c["_claim_names"].(map[string]any)
	return elsewhere[name] != nil || (name == "groups" && c.is("hasgroups"))
}

// person identifies the user of a verified ID token. What the token lacks comes from UserInfo.
// wanted are the subjects of the rules that depend on groups.
func (p *Provider) person(ctx context.Context, provider *oidc.Provider, token *oidc.IDToken, access *oauth2.Token, wanted []subject) (who Person, err error) {
	var own, info claims
	if err := token.Claims(&own); err != nil {
		return who, fmt.Errorf("cannot parse the identity provider's claims: %w", err)
	}
	claim := p.UserClaim
	if claim == "email" && own.fromEntra() && !own.emailVerified() && own.text("preferred_username") != "" {
		claim = "preferred_username" // the name that the user signs in with; the email is free text
	}
	hasName := own.get(claim) != nil && (claim != "email" || own["email_verified"] != nil || own.emailVerified())
	needsGroups := p.GroupsClaim != "" && len(wanted) > 0
	hasGroups := !needsGroups || own.get(p.GroupsClaim) != nil
	if (!hasName || !hasGroups) && provider.UserInfoEndpoint() != "" {
		fetched, err := provider.UserInfo(ctx, oauth2.StaticTokenSource(access))
		if err != nil { // without the groups, a later rule could give the user more rights
			return who, fmt.Errorf("cannot get user info from the identity provider, so your name or groups are unknown: %w", err)
		}
		if fetched.Subject != token.Subject || fetched.Claims(&info) != nil {
			return who, errors.New("the identity provider returned info for another user: sign in again")
		}
	}
	named := own
	if !hasName && info != nil {
		named = info // it has its own email_verified claim
	}
	if who, err = p.user(claim, named, own); err != nil || !needsGroups {
		return who, err
	}
	groups := own.get(p.GroupsClaim)
	if !hasGroups {
		groups = info.get(p.GroupsClaim)
	}
	if groups == nil && (own.omits(p.GroupsClaim) || info.omits(p.GroupsClaim)) {
		return who, errors.New("the identity provider omitted your groups, probably because there are too many: " +
			"an administrator can have it send only the groups that are assigned to this application")
	}
	who.Groups, err = p.matchingGroups(groups, wanted)
	return who, err
}

// user reads the user's name from the claims in named. It rejects an unverified email address,
// which could be anyone's.
func (p *Provider) user(claim string, named, token claims) (who Person, err error) {
	who.Name = named.text(claim)
	verified := named.emailVerified() && lower(named.text("email")) == lower(who.Name)
	switch {
	case !isName(who.Name):
		return who, fmt.Errorf("the identity provider sent no %q claim: an administrator can choose another with --oidc-user-claim", claim)
	case claim == "email" && !verified:
		return who, errors.New("the identity provider has not verified your email address: verify it there, or ask " +
			"an administrator to choose another claim with --oidc-user-claim")
	}
	who.NoDomain = !verified && !(token.fromEntra() && (claim == "preferred_username" || claim == "upn"))
	// A private Google account can have a company's address. Only hd says that the company manages it.
	if hosted := token.text("hd"); hosted != "" || p.Issuer == googleIssuer {
		who.NoDomain = who.NoDomain || !strings.HasSuffix(lower(who.Name), "@"+lower(hosted))
	}
	return who, nil
}

// matchingGroups keeps only the groups that a rule names, because the others would fill the cookie.
func (p *Provider) matchingGroups(claim any, wanted []subject) (names []string, err error) {
	all, isList := claim.([]any)
	if !isList && claim != nil {
		all = []any{claim}
	}
	for _, one := range all {
		name, ok := one.(string)
		if !ok {
			return nil, fmt.Errorf("the %q claim is not a list of names: an administrator can choose another with --oidc-groups-claim", p.GroupsClaim)
		}
		if slices.ContainsFunc(wanted, func(s subject) bool { return s.matchesGroup(name) }) && !slices.Contains(names, name) {
			names = append(names, name)
		}
	}
	return names, nil
}
