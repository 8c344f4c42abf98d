package dashboard

import (
	"errors"
	"net/http"
	"net/url"
	"regexp"
	"strings"
)

// A browser can have values that programs have encoded decoded by a server that its user runs. Its address is in a cookie, since the page's
// policy has to allow it; the node neither asks it nor sees what it answers.

const decoderCookie = "fanfold-decoder"

var decoderHost = regexp.MustCompile(`^([A-Za-z0-9.-]+|\[[0-9a-fA-F:]+\])(:[0-9]{1,5})?$`)

// decoderOf is the address of the request's decoder, with the origin that the policy allows; "": none.
func decoderOf(r *http.Request) (address, origin string) {
	c, err := r.Cookie(decoderCookie)
	if err != nil {
		return "", ""
	}
	text, err := url.QueryUnescape(c.Value)
	if err != nil {
		return "", ""
	}
	u, err := decoderURL(text)
	if err != nil {
		return "", ""
	}
	return u.String(), u.Scheme + "://" + u.Host
}

func decoderURL(text string) (*url.URL, error) {
	u, err := url.Parse(strings.TrimSpace(text))
	if err != nil || u.Scheme != "http" && u.Scheme != "https" || u.User != nil || !decoderHost.MatchString(u.Host) {
		return nil, errors.New("the decoder must be a URL, such as https://decoder.example/ or http://127.0.0.1:8700/")
	}
	return u, nil
}

// setDecoder keeps a decoder's address in the browser, or forgets it when the field is empty.
func (d *dashboard) setDecoder(w http.ResponseWriter, r *http.Request) {
	text := r.PostForm.Get("decoder")
	c := &http.Cookie{Name: decoderCookie, MaxAge: 365 * 24 * 3600, HttpOnly: true, SameSite: http.SameSiteLaxMode}
	if strings.TrimSpace(text) == "" {
		c.MaxAge = -1
	} else if u, err := decoderURL(text); err != nil {
		d.refuse(w, r, http.StatusConflict, err.Error())
		return
	} else {
		c.Value = url.QueryEscape(u.String())
	}
	http.SetCookie(w, c)
	goTo(w, d.back(r.PostForm.Get("back")), http.StatusSeeOther)
}
