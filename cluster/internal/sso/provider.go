package sso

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
	// sessionLifetime is how long a user stays signed in, and so the longest delay before a change
	// at the provider takes effect.
	sessionLifetime = 8 * time.Hour
	// signInTimeout is how long a user may take to sign in at the provider.
	signInTimeout = 15 * time.Minute
	// providerTimeout limits a call to the provider.
	providerTimeout = 10 * time.Second

	minSecretLength = 16

	sessionCookie = "fanfold_person"
	signInCookie  = "fanfold_signing_in_" // followed by the state, so that each tab has its own
	// signInTabs is how many sign-ins one browser can have in progress.
	signInTabs = 4

	// StartPage redirects to the provider, which redirects back to donePage.
	StartPage = "oidc"
	donePage  = "oidc-done"
)

// Provider signs users in with OpenID Connect.
type Provider struct {
	Issuer       string
	ClientID     string
	ClientSecret string
	Address      string   // public URL of the dashboard
	UserClaim    string   // claim that has the user's name
	GroupsClaim  string   // claim that has the groups; "" for none
	Scopes       []string // in addition to openid
	Client       *http.Client
	Now          func() time.Time

	cookies cookieSigner
	mu      sync.Mutex // guards found
	found   *oidc.Provider
}

// Open validates the fields and fills in defaults. It does not contact the provider, so a node can
// start while that is down; discovery happens at the first sign-in.
func (p *Provider) Open() error {
	at, err := url.Parse(p.Address)
	issuer, issuerErr := url.Parse(p.Issuer)
	switch {
	case err != nil || (at.Scheme != "https" && at.Scheme != "http") || at.Host == "" || !strings.HasSuffix(at.Path, "/"):
		return fmt.Errorf("the dashboard URL must be its public URL and end with a slash, such as https://fanfold.example.com/ui/, not %q", p.Address)
	case issuerErr != nil || (issuer.Scheme != "https" && issuer.Scheme != "http") || issuer.Host == "":
		return fmt.Errorf("the issuer must be a URL, such as https://accounts.example.com, not %q", p.Issuer)
	case p.ClientID == "" || p.ClientSecret == "":
		return errors.New("both a client ID and a client secret are required")
	case len(p.ClientSecret) < minSecretLength:
		return fmt.Errorf("the client secret has %d characters, but needs at least %d because it also protects session cookies",
			len(p.ClientSecret), minSecretLength)
	}
	if p.Client == nil {
		p.Client = &http.Client{Timeout: providerTimeout}
	}
	if p.Now == nil {
		p.Now = time.Now
	}
	p.cookies = newCookieSigner(p.ClientSecret, at.Scheme == "https", p.Now)
	return nil
}

// pendingSignIn is the state that a browser keeps in a cookie while its user is at the provider.
type pendingSignIn struct {
	State, Nonce, Verifier, Back string
}

// who returns the user of the request's session cookie.
func (p *Provider) who(r *http.Request) (Person, bool) {
	return readCookie[Person](p.cookies, r, sessionCookie)
}

// discover performs OpenID Connect discovery, and caches a successful result.
func (p *Provider) discover(ctx context.Context) (*oidc.Provider, oauth2.Config, error) {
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

// start redirects the browser to the provider.
func (p *Provider) start(w http.ResponseWriter, r *http.Request) error {
	ctx, cancel := p.providerContext(r)
	defer cancel()
	_, config, err := p.discover(ctx)
	if err != nil {
		return err
	}
	s := pendingSignIn{State: rand.Text(), Nonce: rand.Text(), Verifier: oauth2.GenerateVerifier(), Back: PageOf(r.URL.Query().Get("back"))}
	pending := slices.DeleteFunc(r.Cookies(), func(c *http.Cookie) bool { return !strings.HasPrefix(c.Name, signInCookie) })
	for _, oldest := range pending[:max(0, len(pending)+1-signInTabs)] {
		deleteCookie(w, oldest.Name)
	}
	setCookie(p.cookies, w, signInCookie+s.State, s, signInTimeout)
	w.Header().Set("Location", config.AuthCodeURL(s.State, oidc.Nonce(s.Nonce), oauth2.S256ChallengeOption(s.Verifier)))
	w.WriteHeader(http.StatusFound)
	return nil
}

func (p *Provider) providerContext(r *http.Request) (context.Context, context.CancelFunc) {
	return context.WithTimeout(oidc.ClientContext(r.Context(), p.Client), providerTimeout)
}

var pagePattern = regexp.MustCompile(`^[a-z]+(\?[^#]*)?$`)

// PageOf returns text if it is the relative address of a dashboard page, and otherwise "overview".
// It prevents open redirects.
func PageOf(text string) string {
	if len(text) <= 1000 && pagePattern.MatchString(text) && !strings.HasPrefix(text, StartPage) {
		return text
	}
	return "overview"
}

// done handles the provider's redirect back, and signs the user in. groups are the groups that
// rules name.
func (p *Provider) done(w http.ResponseWriter, r *http.Request, groups []subject) error {
	q := r.URL.Query()
	s, ok := readCookie[pendingSignIn](p.cookies, r, signInCookie+q.Get("state"))
	switch {
	case !ok || q.Get("state") != s.State:
		return errors.New("the sign-in was not started in this browser, or has expired: sign in again")
	case q.Get("error") != "":
		return fmt.Errorf("the identity provider returned %.200q: %.500s", q.Get("error"), q.Get("error_description"))
	}
	deleteCookie(w, signInCookie+s.State)
	ctx, cancel := p.providerContext(r)
	defer cancel()
	provider, config, err := p.discover(ctx)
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
	setCookie(p.cookies, w, sessionCookie, who, sessionLifetime)
	w.Header().Set("Location", s.Back)
	w.WriteHeader(http.StatusSeeOther)
	return nil
}
