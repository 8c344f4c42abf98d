package sso

import (
	"net/http"
	"strings"
	"testing"
)

func TestRule_MatchesOnlyWhatItNames(t *testing.T) {
	ops, member := Person{Name: "ops"}, Person{Name: "bo@example.com", Groups: []string{"ops", "ann@example.com"}}
	for _, c := range []struct {
		rule           string
		who            Person
		matches        bool
		interpretation string
	}{
		{"ops", ops, false, "group ops"},
		{"ops", member, true, "group ops"},
		{"ann@example.com", member, false, "user ann@example.com"},
		{"user:ops", ops, true, "user ops"},
		{"user:ops", member, false, "user ops"},
		{"user:Ops", ops, false, "user Ops"},
		{"group:ops", ops, false, "group ops"},
		{"group:ann@example.com", member, true, "group ann@example.com"},
		{"user:Bo@Example.com", member, true, "user Bo@Example.com"},
		{"user:kim@example.com", Person{Name: "\u212aim@example.com"}, false, "user kim@example.com"},
		{"domain:example.com", member, true, "domain example.com"},
		{"domain:ample.com", member, false, "domain ample.com"},
		{"domain:example.com", Person{Name: "a@eu.example.com"}, false, "domain example.com"},
		{"*@example.com", member, true, "domain example.com"},
		{"system:ops", Person{Groups: []string{"system:ops"}}, true, "group system:ops"},
		{"*", ops, true, "everyone"},
	} {
		p := &Config{Rules: rules(t, c.rule+"=admin")}
		_, matches := p.Rule(c.who)
		read := p.Matches(p.Rules[0])
		if matches != c.matches || read != c.interpretation {
			t.Errorf("%s, read as %s, for %v: matches %t", c.rule, read, c.who, matches)
		}
	}
	for _, bad := range []string{"user:=read", "group: ops=read", "user:*@example.com=read", "domain:@example.com=read", "domain:*.example.com=read"} {
		if _, err := ParseRule(bad); err == nil {
			t.Errorf("%s is accepted", bad)
		}
	}
}

func TestProvider_TokensOfCommonProviders(t *testing.T) {
	type m = map[string]any
	at := newProvider(t)
	p := &Config{Rules: rules(t, "group:ops=operate", "domain:example.com=submit", "*=read"),
		Provider: &Provider{Issuer: at.URL, ClientID: "fanfold", ClientSecret: secret, UserClaim: "email"}}
	address, browser := pages(t, p)
	const noMore = `{"sub":"1"}`
	for _, c := range []struct {
		name, groupsClaim string
		token             m
		info, want        string
	}{
		{
			"Entra ID", "groups", m{"tid": "t", "preferred_username": "ann@example.com", "email": "boss@example.com",
				"groups": []string{"ops"}}, "", "ann@example.com operate",
		},
		{"Entra ID, no groups", "groups", m{"tid": "t", "preferred_username": "ann@example.com"}, noMore, "ann@example.com submit"},
		{
			"Entra ID, verified email", "groups",
			m{"tid": "t", "preferred_username": "a1", "email": "ann@example.com", "xms_edov": true}, noMore,
			"ann@example.com submit",
		},
		{"Entra ID, overage", "groups", m{"tid": "t", "preferred_username": "ann@example.com", "_claim_names": m{"groups": "src1"},
			"_claim_sources": m{"src1": m{"endpoint": at.URL + "/groups"}}}, noMore, "omitted your groups"},
		{"Entra ID, hasgroups", "groups", m{"tid": "t", "preferred_username": "ann@example.com", "hasgroups": true}, noMore, "omitted your groups"},
		{"Google", "groups", m{"email": "Ann@Example.com", "email_verified": true, "hd": "example.com"}, noMore, "Ann@Example.com submit"},
		{
			"Google, another organization", "groups",
			m{"email": "ann@example.com", "email_verified": true, "hd": "other.example"}, noMore, "ann@example.com read",
		},
		{
			"Okta", "groups", m{"email": "ann@example.com"},
			`{"sub":"1","email":"ann@example.com","email_verified":true,"groups":["Everyone","ops"]}`,
			"ann@example.com operate",
		},
		{"Keycloak groups", "groups", m{"email": "ann@example.com", "email_verified": true, "groups": []string{"/ops"}}, "", "ann@example.com operate"},
		{"Keycloak subgroup", "groups", m{"email": "ann@example.com", "email_verified": true, "groups": []string{"/eu/ops"}}, "", "ann@example.com submit"},
		{
			"Keycloak roles", "realm_access.roles",
			m{"email": "ann@example.com", "email_verified": true, "realm_access": m{"roles": []string{"ops"}}}, "",
			"ann@example.com operate",
		},
		{
			"the wrong claim", "realm_access",
			m{"email": "ann@example.com", "email_verified": true, "realm_access": m{"roles": []string{"ops"}}}, "",
			"not a list of names",
		},
	} {
		at.claims, at.info, p.Provider.GroupsClaim = c.token, c.info, c.groupsClaim
		got := get(t, browser, address+"oidc")
		if strings.HasPrefix(got, "200") {
			r, _ := http.NewRequest(http.MethodGet, address, nil)
			for _, cookie := range browser.Jar.Cookies(r.URL) {
				r.AddCookie(cookie)
			}
			who, _ := p.Who(r)
			rule, _ := p.Rule(who)
			got = who.Name + " " + rule.Role.String()
		}
		if !strings.Contains(got, c.want) {
			t.Errorf("%s: got %s, want %s", c.name, got, c.want)
		}
	}
}

func TestProvider_OnlyAManagedAddressMatchesADomain(t *testing.T) {
	private := claims{"email": "ann@example.com", "email_verified": true}
	chosen := claims{"preferred_username": "ann@example.com", "email": "eve@other.example", "email_verified": true}
	if who, err := (&Provider{Issuer: googleIssuer}).user("email", private, private); err != nil || !who.NoDomain {
		t.Errorf("a private Google account: %+v, %v", who, err)
	}
	if who, err := new(Provider).user("preferred_username", chosen, chosen); err != nil || !who.NoDomain {
		t.Errorf("a name that the user has chosen: %+v, %v", who, err)
	}
}

func TestProvider_TwoTabsSignIn(t *testing.T) {
	at := newProvider(t)
	at.claims = map[string]any{"email": "ann@example.com", "email_verified": true}
	address, browser := pages(t, &Config{Provider: &Provider{Issuer: at.URL, ClientID: "fanfold", ClientSecret: secret, UserClaim: "email"}})
	stays := &http.Client{Jar: browser.Jar, CheckRedirect: func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse }}
	var tabs []string
	for range 2 {
		res, err := stays.Get(address + "oidc")
		if err != nil {
			t.Fatal(err)
		}
		_ = res.Body.Close()
		tabs = append(tabs, res.Header.Get("Location"))
	}
	for i, tab := range tabs {
		if got := get(t, browser, tab); !strings.HasPrefix(got, "200 ann@") {
			t.Errorf("tab %d: %s", i+1, got)
		}
	}
}
