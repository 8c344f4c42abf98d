package authz

import (
	"html/template"
	"net/http"
	"net/url"
	"strings"

	"github.com/fanfold/fanfold/cluster/internal/sso"
	"github.com/fanfold/fanfold/fsm"
)

// TokenCookie is the cookie in which a browser keeps the token.
const TokenCookie = "fanfold_token"

// These paths are below the dashboard's.
const (
	signInPage  = "sign-in"
	signOutPage = "sign-out"
)

// maxSignInForm limits the body that is read from a caller who has not signed in.
const maxSignInForm = 4 << 10

// signIn handles the sign-in form. It stores a valid token in a cookie and redirects to the page
// that the user asked for.
func (s *Authenticator) signIn(w http.ResponseWriter, r *http.Request, set *fsm.Tokens) {
	if r.Method != http.MethodPost {
		s.askToSignIn(w, r, http.StatusOK, "")
		return
	}
	r.Body = http.MaxBytesReader(w, r.Body, maxSignInForm)
	secret := strings.TrimSpace(r.PostFormValue("token"))
	if set == nil && !s.Closed {
		s.askToSignIn(w, r, http.StatusUnauthorized, "This cluster has no tokens.")
		return
	}
	token, ok := s.findToken(r.Context(), secret)
	if !ok {
		s.askToSignIn(w, r, http.StatusUnauthorized, "The token is invalid, revoked or expired.")
		return
	}
	if !Read.Has(token.Role) { // no page would open, not even one from which to sign out
		s.askToSignIn(w, r, http.StatusForbidden,
			"The token has the role "+token.Role.String()+". The dashboard needs read, submit, operate or admin.")
		return
	}
	// With SameSite=Strict, a link in an alert would lead to this form. The dashboard checks the origin
	// of every request that changes something.
	http.SetCookie(w, &http.Cookie{
		Name: TokenCookie, Value: secret, HttpOnly: true, Secure: usesHTTPS(r), SameSite: http.SameSiteLaxMode,
	})
	w.Header().Set("Location", sso.PageOf(r.PostFormValue("back")))
	w.WriteHeader(http.StatusSeeOther)
}

// usesHTTPS reports whether the browser sent a form over HTTPS. Behind a proxy, the node's own
// connection does not tell.
func usesHTTPS(r *http.Request) bool {
	if scheme, _, ok := strings.Cut(r.Header.Get("Origin"), "://"); ok {
		return scheme == "https"
	}
	return r.TLS != nil
}

// signOut deletes the browser's credentials. It checks none, because they may have expired.
func signOut(w http.ResponseWriter) {
	http.SetCookie(w, &http.Cookie{Name: TokenCookie, MaxAge: -1, HttpOnly: true, SameSite: http.SameSiteLaxMode})
	sso.SignOut(w)
	w.Header().Set("Location", signInPage)
	w.WriteHeader(http.StatusSeeOther)
}

// SignedIn returns the name and role of the user of a page, or "" if it needed no credentials.
// canSignOut is false if they do not come from a cookie, as with an authenticating proxy.
func SignedIn(r *http.Request) (who string, canSignOut bool) {
	a := FromContext(r.Context())
	if a == nil || a.basis != byRole {
		return "", false
	}
	who = a.Identity.Name() + " (" + a.Role.String() + ")"
	if a.Identity.Person != "" {
		return who, sso.HasSession(r)
	}
	return who, !strings.HasPrefix(r.Header.Get("Authorization"), "Bearer ")
}

// whySignIn explains the sign-in form to a user who did not expect it.
func whySignIn(q request) string {
	switch {
	case q.Method == http.MethodPost:
		return "You are no longer signed in, so nothing was changed. Sign in, and try again."
	case q.secret != "":
		return "Your token has expired or was revoked."
	}
	return ""
}

// signInForm includes a hidden user name, because password managers store credentials by user name.
var signInForm = template.Must(template.New("").Parse(`<!doctype html><html lang="en"><meta charset="utf-8"><meta name="viewport" content="width=device-width">
<title>Sign in · Fanfold</title><link rel="stylesheet" href="assets/style.css"><link rel="icon" href="assets/icon.svg">
<main><h1>Sign in</h1>
{{with .Problem}}<p role="alert">{{.}}</p>{{end}}
{{with .At}}<p><a href="{{$.Start}}">Sign in with {{.}}</a>, or use a token:</p>{{end}}
<form method="post" action="sign-in"><input type="hidden" name="back" value="{{.Back}}"><input name="cluster" value="fanfold" autocomplete="username" hidden>
<p><label>Token <input type="password" name="token" autocomplete="current-password" required autofocus></label> <button>Sign in</button></p>
<p>An admin can create one with <code>fanfold token create</code>.</p></form></main></html>
`))

// askToSignIn shows the token form, and a link to the single sign-on provider if there is one.
func (s *Authenticator) askToSignIn(w http.ResponseWriter, r *http.Request, status int, problem string) {
	h := w.Header()
	h.Set("Content-Type", "text/html; charset=utf-8")
	h.Set("Content-Security-Policy",
		"default-src 'none'; style-src 'self'; img-src 'self'; form-action 'self'; frame-ancestors 'none'")
	h.Set("Cache-Control", "no-store")
	w.WriteHeader(status)
	r.Body = http.MaxBytesReader(w, r.Body, maxSignInForm)
	back := r.PostFormValue("back")
	if r.Method == http.MethodGet {
		back = strings.TrimPrefix(r.URL.RequestURI(), s.PagesPath)
	}
	back = sso.PageOf(back)
	_ = signInForm.Execute(w, struct{ Problem, At, Start, Back string }{
		problem, s.People.At(), sso.StartPage + "?" + url.Values{"back": {back}}.Encode(), back,
	})
}
