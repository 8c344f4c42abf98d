package sso

import (
	"net/http/httptest"
	"net/netip"
	"slices"
	"testing"

	"github.com/fanfold/fanfold/fsm"
)

func rules(t *testing.T, texts ...string) (all []Rule) {
	t.Helper()
	for _, text := range texts {
		r, err := ParseRule(text)
		if err != nil {
			t.Fatal(err)
		}
		all = append(all, r)
	}
	return all
}

func TestRule_TheFirstThatIsAboutAPersonCounts(t *testing.T) {
	p := &Config{Rules: rules(t, "ann@example.com=admin", "eu=operate:eu+eu-test", "staff=read")}
	for _, c := range []struct {
		who        Person
		role       fsm.Role
		namespaces int
	}{
		{Person{Name: "ann@example.com", Groups: []string{"staff"}}, fsm.RoleAdmin, 0},
		{Person{Name: "bob", Groups: []string{"staff", "eu"}}, fsm.RoleOperate, 2},
		{Person{Name: "cem", Groups: []string{"staff"}}, fsm.RoleRead, 0},
		{Person{Name: "dan", Groups: []string{"guests"}}, 0, 0},
	} {
		if r, ok := p.Rule(c.who); ok != (c.role != 0) || r.Role != c.role || len(r.Namespaces) != c.namespaces {
			t.Errorf("%v: %v", c.who, r)
		}
	}
	for _, bad := range []string{
		"", "staff", "=read", "staff=", "staff=king", "staff=work", "staff=backup", "staff=read:", "staff=read:a++b",
		"staff=admin:eu",
	} {
		if r, err := ParseRule(bad); err == nil {
			t.Errorf("%q is the rule %v", bad, r)
		}
	}
}

func TestProxy_OnlyItsOwnWordCounts(t *testing.T) {
	p := &Config{Proxy: &Proxy{At: []netip.Prefix{netip.MustParsePrefix("10.0.0.0/24")}, User: "X-User", Groups: "X-Groups"}}
	for _, c := range []struct {
		from  string
		users []string
		want  string
	}{
		{"10.0.0.7:1", []string{"ann"}, "ann"},
		{"[::ffff:10.0.0.7]:1", []string{" ann "}, "ann"},
		{"10.0.1.7:1", []string{"ann"}, ""},
		{"10.0.0.7:1", []string{"ann", "root"}, ""},
		{"10.0.0.7:1", []string{""}, ""},
		{"10.0.0.7:1", nil, ""},
		{"nowhere", []string{"ann"}, ""},
	} {
		r := httptest.NewRequest("GET", "/ui/", nil)
		r.RemoteAddr = c.from
		r.Header["X-User"] = c.users
		r.Header.Set("X-Groups", "staff, eu,,")
		r.Header.Add("X-Forwarded-For", "6.6.6.6, 192.0.2.1")
		who, ok := p.Who(r)
		if ok != (c.want != "") || who.Name != c.want || (ok && !slices.Equal(who.Groups, []string{"staff", "eu"})) {
			t.Errorf("%s says %q: %v, %v", c.from, c.users, who, ok)
		}
		if from := p.From(r); (from == "192.0.2.1") != (c.from == "10.0.0.7:1" || c.from == "[::ffff:10.0.0.7]:1") {
			t.Errorf("%s passes on what comes from %s", c.from, from)
		}
	}
}
