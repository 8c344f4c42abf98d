package sso

import (
	"crypto/rand"
	"crypto/rsa"
	"crypto/sha256"
	"encoding/base64"
	"encoding/json"
	"fmt"
	"maps"
	"net/http"
	"net/http/cookiejar"
	"net/http/httptest"
	"net/url"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/coreos/go-oidc/v3/oidc"
	"github.com/coreos/go-oidc/v3/oidc/oidctest"
)

// provider is a fake identity provider on loopback that signs everyone in with these claims.
type provider struct {
	*httptest.Server
	keys      oidctest.Server
	key       *rsa.PrivateKey
	claims    map[string]any
	info      string // what its UserInfo says; "": that fails
	challenge string
	nonce     string
}

const secret = "a secret of sixteen and more"

func newProvider(t *testing.T) *provider {
	key, err := rsa.GenerateKey(rand.Reader, 2048)
	if err != nil {
		t.Fatal(err)
	}
	p := &provider{key: key, keys: oidctest.Server{PublicKeys: []oidctest.PublicKey{{PublicKey: key.Public(), KeyID: "k", Algorithm: oidc.RS256}}}}
	mux := http.NewServeMux()
	mux.Handle("/", &p.keys)
	mux.HandleFunc("GET /.well-known/openid-configuration", func(w http.ResponseWriter, _ *http.Request) {
		fmt.Fprintf(w, `{"issuer":"%[1]s","authorization_endpoint":"%[1]s/auth","token_endpoint":"%[1]s/token",`+
			`"jwks_uri":"%[1]s/keys","userinfo_endpoint":"%[1]s/me"}`, p.URL)
	})
	mux.HandleFunc("GET /me", func(w http.ResponseWriter, r *http.Request) {
		if r.Header.Get("Authorization") == "Bearer x" {
			fmt.Fprint(w, p.info)
		}
	})
	mux.HandleFunc("GET /auth", func(w http.ResponseWriter, r *http.Request) {
		q := r.URL.Query()
		p.challenge, p.nonce = q.Get("code_challenge"), q.Get("nonce")
		http.Redirect(w, r, q.Get("redirect_uri")+"?"+url.Values{"code": {"c"}, "state": {q.Get("state")}}.Encode(), http.StatusFound)
	})
	mux.HandleFunc("POST /token", func(w http.ResponseWriter, r *http.Request) {
		id, password, _ := r.BasicAuth()
		sum := sha256.Sum256([]byte(r.FormValue("code_verifier")))
		if unescaped, err := url.QueryUnescape(password); err != nil || id != "fanfold" || unescaped != secret ||
			r.FormValue("code") != "c" || base64.RawURLEncoding.EncodeToString(sum[:]) != p.challenge {
			http.Error(w, `{"error":"invalid_client"}`, http.StatusUnauthorized)
			return
		}
		claims := map[string]any{"iss": p.URL, "aud": "fanfold", "sub": "1", "exp": time.Now().Add(time.Hour).Unix(), "nonce": p.nonce}
		maps.Copy(claims, p.claims)
		doc, err := json.Marshal(claims)
		if err != nil {
			t.Error(err)
		}
		w.Header().Set("Content-Type", "application/json")
		fmt.Fprintf(w, `{"access_token":"x","token_type":"Bearer","id_token":%q}`, oidctest.SignIDToken(key, "k", oidc.RS256, string(doc)))
	})
	p.Server = httptest.NewServer(mux)
	t.Cleanup(p.Close)
	p.keys.SetIssuer(p.URL)
	return p
}

// pages serves a node's pages, which name a signed-in user and reject others.
func pages(t *testing.T, p *Config) (address string, browser *http.Client) {
	mux := http.NewServeMux()
	mux.HandleFunc("/ui/sign-out", func(w http.ResponseWriter, r *http.Request) {
		SignOut(w)
		http.Redirect(w, r, "sign-in", http.StatusSeeOther)
	})
	mux.HandleFunc("/ui/{page}", func(w http.ResponseWriter, r *http.Request) {
		served, problem := p.Serve(w, r, r.PathValue("page"))
		if problem != nil {
			http.Error(w, problem.Error(), http.StatusForbidden)
		} else if !served {
			who, ok := p.Who(r)
			fmt.Fprintf(w, "%s %v %v at %s", who.Name, who.Groups, ok, r.URL.RequestURI())
		}
	})
	node := httptest.NewServer(mux)
	t.Cleanup(node.Close)
	p.Provider.Address = node.URL + "/ui/"
	if err := p.Provider.Open(); err != nil {
		t.Fatal(err)
	}
	jar, err := cookiejar.New(nil)
	if err != nil {
		t.Fatal(err)
	}
	return p.Provider.Address, &http.Client{Jar: jar}
}

func get(t *testing.T, browser *http.Client, address string) string {
	t.Helper()
	res, err := browser.Get(address)
	if err != nil {
		t.Fatal(err)
	}
	defer res.Body.Close()
	var text strings.Builder
	if _, err := fmt.Fprint(&text, res.StatusCode, " "); err != nil {
		t.Fatal(err)
	}
	body := make([]byte, 1000)
	n, _ := res.Body.Read(body)
	return strings.TrimSpace(text.String() + string(body[:n]))
}

// The browser returns to its original page, and stays signed in on every node until the session
// expires.
func TestProvider_SignsPeopleIn(t *testing.T) {
	at := newProvider(t)
	at.claims = map[string]any{"email": "ann@example.com", "email_verified": true, "groups": []string{"staff", "ops", "others"}}
	now := time.Now()
	people := func() *Config {
		return &Config{
			Rules: rules(t, "ops=operate", "staff=read"),
			Provider: &Provider{Issuer: at.URL, ClientID: "fanfold", ClientSecret: secret, UserClaim: "email",
				GroupsClaim: "groups", Now: func() time.Time { return now }},
		}
	}
	address, browser := pages(t, people())
	if got := get(t, browser, address+"jobs"); got != "200  [] false at /ui/jobs" {
		t.Errorf("before: %s", got)
	}
	if got := get(t, browser, address+"oidc?back="+url.QueryEscape("jobs?state=FAILURE")); got !=
		"200 ann@example.com [staff ops] true at /ui/jobs?state=FAILURE" {
		t.Errorf("signed in: %s", got)
	}
	other, _ := pages(t, people())
	if got := get(t, browser, other+"jobs"); got != "200 ann@example.com [staff ops] true at /ui/jobs" {
		t.Errorf("at another node: %s", got)
	}
	now = now.Add(sessionLifetime)
	if got := get(t, browser, address+"jobs"); got != "200  [] false at /ui/jobs" {
		t.Errorf("when the session is over: %s", got)
	}
	now = now.Add(-sessionLifetime)
	if got := get(t, browser, address+"sign-out"); got != "200  [] false at /ui/sign-in" {
		t.Errorf("signed out: %s", got)
	}
	for _, back := range []string{"https://elsewhere.example/", "//elsewhere.example", "../x", "oidc", ""} {
		if got := get(t, browser, address+"oidc?back="+url.QueryEscape(back)); !strings.HasSuffix(got, "at /ui/overview") {
			t.Errorf("back to %q: %s", back, got)
		}
	}
}

func TestProvider_AsksUserInfoForWhatTheTokenLacks(t *testing.T) {
	at := newProvider(t)
	address, browser := pages(t, &Config{
		Rules: rules(t, "ops=operate"), Provider: &Provider{Issuer: at.URL, ClientID: "fanfold", ClientSecret: secret,
			UserClaim: "email", GroupsClaim: "groups"},
	})
	const ann = `{"sub":"1","email":"ann@example.com","email_verified":true,"groups":["ops"]}`
	for _, test := range []struct {
		claims     map[string]any
		info, want string
	}{
		{nil, ann, "200 ann@example.com [ops]"},
		{map[string]any{"email": "bob@example.com"}, ann, "200 ann@example.com [ops]"},
		{map[string]any{"email": "bob@example.com", "email_verified": true}, ann, "200 bob@example.com [ops]"},
		{map[string]any{"email": "bob@example.com", "email_verified": true}, "", "403 cannot get user info"},
		{map[string]any{"email": "bob@example.com", "email_verified": false}, ann, "has not verified"},
		{nil, `{"sub":"1","email":"ann@example.com"}`, "has not verified"},
		{map[string]any{"sub": "2"}, ann, "info for another user"},
		{nil, "", "cannot get user info"},
	} {
		at.claims, at.info = test.claims, test.info
		if got := get(t, browser, address+"oidc"); !strings.Contains(got, test.want) {
			t.Errorf("%v and %s: %s, want %s", test.claims, test.info, got, test.want)
		}
	}
}

// The node rejects a sign-in that this browser did not start, unverified or unsigned claims, and
// forged cookies.
func TestProvider_BelievesNothingElse(t *testing.T) {
	at := newProvider(t)
	p := &Config{
		Rules: rules(t, "*=admin"), Provider: &Provider{Issuer: at.URL, ClientID: "fanfold", ClientSecret: secret,
			UserClaim: "email", GroupsClaim: "groups"},
	}
	address, browser := pages(t, p)
	for name, claims := range map[string]map[string]any{
		"an address that is not verified": {"email": "ann@example.com", "email_verified": false},
		"no word of that":                 {"email": "ann@example.com"},
		"nobody":                          {},
		"another client's token":          {"email": "ann@example.com", "email_verified": true, "aud": "others"},
		"an old token":                    {"email": "ann@example.com", "email_verified": true, "exp": 1},
		"another sign-in's token":         {"email": "ann@example.com", "email_verified": true, "nonce": "x"},
		"another provider's token":        {"email": "ann@example.com", "email_verified": true, "iss": "https://elsewhere.example"},
	} {
		at.claims = claims
		if got := get(t, browser, address+"oidc"); !strings.HasPrefix(got, "403") {
			t.Errorf("%s: %s", name, got)
		}
	}
	at.claims = map[string]any{"email": "ann@example.com", "email_verified": true}
	if got := get(t, browser, address+"oidc-done?code=c&state=x"); !strings.HasPrefix(got, "403 the sign-in was not started in this browser") {
		t.Errorf("a link that somebody has sent: %s", got)
	}
	if got := get(t, browser, address+"overview"); got != "200  [] false at /ui/overview" {
		t.Errorf("after all that: %s", got)
	}
	get(t, browser, address+"oidc")
	home, err := url.Parse(address)
	if err != nil {
		t.Fatal(err)
	}
	mine := browser.Jar.Cookies(home)
	i := slices.IndexFunc(mine, func(c *http.Cookie) bool { return c.Name == sessionCookie })
	if i < 0 {
		t.Fatalf("no session: %v", mine)
	}
	text, sum, _ := strings.Cut(mine[i].Value, ".")
	doc, err := base64.RawURLEncoding.DecodeString(text)
	if err != nil {
		t.Fatal(err)
	}
	forged := base64.RawURLEncoding.EncodeToString([]byte(strings.Replace(string(doc), "ann", "eve", 1)))
	for _, value := range []string{forged + "." + sum, forged, text + ".", "." + sum, ""} {
		r := httptest.NewRequest(http.MethodGet, "/ui/overview", nil)
		r.AddCookie(&http.Cookie{Name: sessionCookie, Value: value})
		if who, ok := p.Who(r); ok {
			t.Errorf("the cookie %q is of %v", value, who)
		}
	}
	at.Close()
	p.Provider.found = nil
	if got := get(t, browser, address+"oidc"); !strings.HasPrefix(got, "403 identity provider discovery failed") {
		t.Errorf("without the provider: %s", got)
	}
}
