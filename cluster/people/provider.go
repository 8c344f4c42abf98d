package people

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"regexp"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/coreos/go-oidc/v3/oidc"
	"golang.org/x/oauth2"
)

const (
	// sessionLasts is how long somebody stays signed in: what changes at the provider counts by then at the latest.
	sessionLasts = 8 * time.Hour
	// startedLasts is how long somebody may take to sign in at the provider.
	startedLasts = 15 * time.Minute
	// providerPatience bounds a call to the provider.
	providerPatience = 10 * time.Second

	secretMin = 16

	sessionCookie = "fanfold_person"
	startedCookie = "fanfold_signing_in_" // followed by the state, so that each tab has its own
	// signInTabs is how many sign-ins one browser can have in progress.
	signInTabs = 4

	// StartPage sends a browser to the provider, which sends it back to donePage; SignOutPage forgets who somebody is.
	StartPage   = "oidc"
	donePage    = "oidc-done"
	SignOutPage = "sign-out"
)

// Provider signs people in by OpenID Connect.
type Provider struct {
	Issuer       string
	ClientID     string
	ClientSecret string
	Address      string   // of the dashboard, as browsers see it
	UserClaim    string   // of the name
	GroupsClaim  string   // of the groups; "": none
	Scopes       []string // beside openid
	Client       *http.Client
	Now          func() time.Time

	cookies sealed
	mu      sync.Mutex // guards found
	found   *oidc.Provider
}

// Open checks what is given, and fills in defaults. The provider itself is asked when the first one signs in: a node starts without it.
func (p *Provider) Open() error {
	at, err := url.Parse(p.Address)
	issuer, issuerErr := url.Parse(p.Issuer)
	switch {
	case err != nil || at.Scheme != "https" && at.Scheme != "http" || at.Host == "" || !strings.HasSuffix(at.Path, "/"):
		return fmt.Errorf("the dashboard URL must be its public URL and end with a slash, such as https://fanfold.example.com/ui/, not %q", p.Address)
	case issuerErr != nil || issuer.Scheme != "https" && issuer.Scheme != "http" || issuer.Host == "":
		return fmt.Errorf("the issuer must be a URL, such as https://accounts.example.com, not %q", p.Issuer)
	case p.ClientID == "" || p.ClientSecret == "":
		return errors.New("both a client ID and a client secret are required")
	case len(p.ClientSecret) < secretMin:
		return fmt.Errorf("the client secret has %d characters, but needs at least %d because it also protects session cookies", len(p.ClientSecret), secretMin)
	}
	if p.Client == nil {
		p.Client = &http.Client{Timeout: providerPatience}
	}
	if p.Now == nil {
		p.Now = time.Now
	}
	p.cookies = newSealed(p.ClientSecret, at.Scheme == "https", p.Now)
	return nil
}

// started is what a browser keeps while its user is at the provider.
type started struct {
	State, Nonce, Verifier, Back string
}

// who is whoever has signed in.
func (p *Provider) who(r *http.Request) (Person, bool) {
	return take[Person](p.cookies, r, sessionCookie)
}

// discovered asks the provider where it signs people in, once.
func (p *Provider) discovered(ctx context.Context) (*oidc.Provider, oauth2.Config, error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.found == nil {
		found, err := oidc.NewProvider(ctx, p.Issuer)
		if err != nil {
			return nil, oauth2.Config{}, fmt.Errorf("identity provider discovery failed: %w", err)
		}
		p.found = found
	}
	return p.found, oauth2.Config{ClientID: p.ClientID, ClientSecret: p.ClientSecret, Endpoint: p.found.Endpoint(),
		RedirectURL: p.Address + donePage, Scopes: append([]string{oidc.ScopeOpenID}, p.Scopes...)}, nil
}

// start sends the browser to the provider.
func (p *Provider) start(w http.ResponseWriter, r *http.Request) error {
	ctx, cancel := p.asking(r)
	defer cancel()
	_, config, err := p.discovered(ctx)
	if err != nil {
		return err
	}
	s := started{State: rand.Text(), Nonce: rand.Text(), Verifier: oauth2.GenerateVerifier(), Back: PageOf(r.URL.Query().Get("back"))}
	pending := slices.DeleteFunc(r.Cookies(), func(c *http.Cookie) bool { return !strings.HasPrefix(c.Name, startedCookie) })
	for _, oldest := range pending[:max(0, len(pending)+1-signInTabs)] {
		drop(w, oldest.Name)
	}
	put(p.cookies, w, startedCookie+s.State, s, startedLasts)
	w.Header().Set("Location", config.AuthCodeURL(s.State, oidc.Nonce(s.Nonce), oauth2.S256ChallengeOption(s.Verifier)))
	w.WriteHeader(http.StatusFound)
	return nil
}

func (p *Provider) asking(r *http.Request) (context.Context, context.CancelFunc) {
	return context.WithTimeout(oidc.ClientContext(r.Context(), p.Client), providerPatience)
}

var pageForm = regexp.MustCompile(`^[a-z]+(\?[^#]*)?$`)

// PageOf is a page of the dashboard, whatever an address says.
func PageOf(text string) string {
	if len(text) <= 1000 && pageForm.MatchString(text) && !strings.HasPrefix(text, StartPage) {
		return text
	}
	return "overview"
}

// done takes a browser back from the provider, and signs its user in. groups are those that rules name.
func (p *Provider) done(w http.ResponseWriter, r *http.Request, groups []subject) error {
	q := r.URL.Query()
	s, ok := take[started](p.cookies, r, startedCookie+q.Get("state"))
	switch {
	case !ok || q.Get("state") != s.State:
		return errors.New("the sign-in was not started in this browser, or has expired: sign in again")
	case q.Get("error") != "":
		return fmt.Errorf("the identity provider returned %.200q: %.500s", q.Get("error"), q.Get("error_description"))
	}
	drop(w, startedCookie+s.State)
	ctx, cancel := p.asking(r)
	defer cancel()
	provider, config, err := p.discovered(ctx)
	if err != nil {
		return err
	}
	answer, err := config.Exchange(ctx, q.Get("code"), oauth2.VerifierOption(s.Verifier))
	if err != nil {
		return fmt.Errorf("the identity provider did not issue a token: %w", err)
	}
	raw, _ := answer.Extra("id_token").(string)
	token, err := provider.VerifierContext(ctx, &oidc.Config{ClientID: p.ClientID, Now: p.Now}).Verify(ctx, raw)
	if err != nil {
		return fmt.Errorf("the identity provider's ID token is invalid: %w", err)
	}
	if token.Nonce != s.Nonce {
		return errors.New("the ID token was issued for another sign-in: sign in again")
	}
	who, err := p.person(ctx, provider, token, answer, groups)
	if err != nil {
		return err
	}
	put(p.cookies, w, sessionCookie, who, sessionLasts)
	w.Header().Set("Location", s.Back)
	w.WriteHeader(http.StatusSeeOther)
	return nil
}
