package dashboard

import (
	"context"
	"errors"
	"net/http"
	"net/url"
	"regexp"
	"strings"
)

// The browser can decode values that applications have encoded, by calling a decoder service that
// the user runs. Its URL is in a cookie, because the content security policy must allow it. The
// node never calls the decoder or sees its responses.

const decoderCookie = "fanfold-decoder"

var decoderHost = regexp.MustCompile(`^([A-Za-z0-9.-]+|\[[0-9a-fA-F:]+\])(:[0-9]{1,5})?$`)

// decoderOf returns the URL and the origin of the request's decoder, or "" if it has none.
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
	if err != nil || (u.Scheme != "http" && u.Scheme != "https") || u.User != nil || !decoderHost.MatchString(u.Host) {
		return nil, errors.New("the decoder must be a URL, such as https://decoder.example/ or http://127.0.0.1:8700/")
	}
	return u, nil
}

// setDecoder stores the decoder's URL in the cookie, or deletes the cookie if the field is empty.
func setDecoder(_ context.Context, f *form) (saver, error) {
	f.Notes = []string{"Your browser can send encoded values to a decoder that you run. Nodes never see the result."}
	text := f.param("current")
	bind(f, "decoder", "Decoder URL", &text, line("http://127.0.0.1:8700/"))
	return func(context.Context) error {
		c := &http.Cookie{Name: decoderCookie, MaxAge: -1, HttpOnly: true, SameSite: http.SameSiteLaxMode}
		if text != "" {
			u, err := decoderURL(text)
			if err != nil {
				return err
			}
			c.Value, c.MaxAge = url.QueryEscape(u.String()), 365*24*3600
		}
		http.SetCookie(f.w, c)
		return nil
	}, nil
}
