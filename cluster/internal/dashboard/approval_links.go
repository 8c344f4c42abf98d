package dashboard

import (
	"cmp"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"strings"

	apiv1 "github.com/fanfold/fanfold/sdk/api/v1"
	"github.com/fanfold/fanfold/sdk/api/wire"
)

// createLink creates an approval link, with which one person can answer a job, and shows it. The
// link is not stored, and cannot be shown again.
func (d *dashboard) createLink(w http.ResponseWriter, r *http.Request) {
	form := r.PostForm
	q := &apiv1.CreateLinkRequest{Name: form.Get("signal"), Namespace: form.Get("namespace"), Id: form.Get("name"),
		Person: strings.TrimSpace(form.Get("person")), Asks: strings.TrimSpace(form.Get("asks"))}
	path, sum := wire.NewAnswer(q.GetId())
	q.Sha256 = sum
	at, err := wire.AnswerURL(externalURL(r), path)
	if err == nil {
		q.Answers, err = answersField(form)
	}
	if err == nil {
		q.WithinMs, err = durationField(form, "within")
	}
	if err == nil {
		_, err = call(r.Context(), d.api.CreateLink, q)
	}
	if err != nil {
		d.refuse(w, r, http.StatusConflict, errorText(err))
		return
	}
	d.showSecret(w, r, "link", "Approval link for "+q.GetPerson(), at)
}

// externalURL returns the base URL by which the browser reaches the cluster. Only the referrer
// includes a proxy's path prefix.
func externalURL(r *http.Request) string {
	if page, err := url.Parse(r.Referer()); err == nil && page.Host == r.Host {
		// The prefix itself may contain Path.
		if prefix, _, found := strings.CutLast(page.EscapedPath(), Path); found {
			return page.Scheme + "://" + page.Host + prefix
		}
	}
	if r.TLS != nil {
		return "https://" + r.Host
	}
	return "http://" + r.Host
}

// answersField parses LABEL=JSON from each line of the field.
func answersField(form url.Values) (all []*apiv1.Answer, err error) {
	for line := range strings.Lines(form.Get("answers")) {
		label, text, _ := strings.Cut(strings.TrimSpace(line), "=")
		if label == "" {
			continue
		}
		value, err := inputField(url.Values{"input": {cmp.Or(text, "null")}})
		if err != nil {
			return nil, errors.New("invalid answer " + label + `: use LABEL=JSON, such as Yes=true or Yes={"by":"card"}`)
		}
		if err := checkSignalFields(form, value); err != nil {
			return nil, fmt.Errorf("the link was not created: in the answer %.80q, %w", label, err)
		}
		all = append(all, &apiv1.Answer{Label: strings.TrimSpace(label), Value: value})
	}
	if len(all) == 0 {
		return nil, errors.New("at least one answer is required: enter one per line, such as Yes=true")
	}
	return all, nil
}
