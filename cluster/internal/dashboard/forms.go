package dashboard

import (
	"cmp"
	"context"
	"crypto/sha256"
	"maps"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"unicode"

	"connectrpc.com/connect"
	"github.com/oklog/ulid/v2"
)

// An editor reads the current values of a form, binds them to fields, and returns what saves them.
// It runs both to show the form and to receive it. Only the fields that the user has changed are
// parsed, so no other value is rounded or reset, whether or not the form can show it.
type editor func(ctx context.Context, f *form) (save saver, err error)

// A saver may set form.to. Calling it twice must act once.
type saver func(ctx context.Context) error

// form is the page of an action with fields. It is not live, so no update can discard what was typed.
type form struct {
	*dashboard
	Do, Title, Button, Back string
	Notes                   []string
	Tabs                    []tab
	Fields                  []*field
	Questions               []question
	Hidden                  url.Values
	Problem                 string   // a refusal that belongs to no field
	Warnings                []string // what the user must confirm
	Secret                  string   // to copy before confirming
	Confirms                bool     // the page asks for that confirmation

	w               http.ResponseWriter // nil unless the form was sent
	r               *http.Request       // likewise
	sent            url.Values          // the page's query, or the form
	namespace, name string
	isEdit          bool
	revision        string // the cluster's, if it has one for the subject
	to              string // the page that follows
}

func (f *form) heading() string { return f.Title }

// param returns a value of the page's query, which the form passes on.
func (f *form) param(name string) string {
	f.Hidden.Set(name, f.sent.Get(name))
	return f.sent.Get(name)
}

// once returns the value that an earlier step of the confirmation has chosen, or else fresh.
func (f *form) once(name, fresh string) string {
	if f.r != nil {
		f.Hidden.Set(name, cmp.Or(f.sent.Get(name), fresh))
	}
	return f.Hidden.Get(name)
}

// edits makes the form one that saves only changes, and only if its subject is as it was shown. It
// returns the revision that the request must expect.
func (f *form) edits(revision string) (expected string) {
	f.isEdit = true
	if f.revision = revision; revision == "" {
		return ""
	}
	return f.sent.Get("revision")
}

// doubt rejects a value that is probably a mistake, unless the user insists.
func (f *form) doubt(in *field, err error) {
	if err == nil || in.Error != "" {
		return
	}
	var force bool
	bind(f, "force", "Use it anyway", &force, checkbox)
	if !force {
		in.Error = errorText(err)
	}
}

// openForm is the view of the page of all forms.
func (d *dashboard) openForm(ctx context.Context, q url.Values, _ *pageState) (any, error) {
	if actions[q.Get("do")].edit == nil {
		return nil, notFound("unknown action")
	}
	f := d.newForm(q)
	f.Hidden.Set("page", ulid.Make().String())
	_, err := f.open(ctx)
	return f, err
}

func (d *dashboard) newForm(sent url.Values) *form {
	a := actions[sent.Get("do")]
	f := &form{dashboard: d, sent: sent, Do: sent.Get("do"), Title: a.title, Button: a.button, Hidden: url.Values{}}
	f.Back = d.back(f.param("back"))
	f.namespace = f.param("namespace")
	f.param("page")
	if title, hasSubject := strings.CutSuffix(a.title, "NAME"); hasSubject {
		f.name = f.param("name")
		f.Title = title + f.name
	}
	return f
}

func (f *form) open(ctx context.Context) (saver, error) {
	if f.Hidden.Has("name") && f.name == "" {
		return nil, notFound("the address names nothing to change")
	}
	save, err := actions[f.Do].edit(ctx, f)
	var shown string
	for _, in := range f.Fields {
		if in.Name != "force" {
			shown += in.Was
		}
	}
	f.Hidden.Set("revision", cmp.Or(f.revision, digestOfText(shown)))
	return save, err
}

// submitForm saves a form, or else shows it again with the current values and the user's changes.
func (d *dashboard) submitForm(w http.ResponseWriter, r *http.Request) {
	f := d.newForm(r.PostForm)
	f.w, f.r = w, r
	ctx, cancel := context.WithTimeout(r.Context(), pageTimeout)
	defer cancel()
	if save, err := f.open(ctx); err != nil {
		f.echo(err)
	} else if f.submit(r.Context(), save) {
		redirect(w, cmp.Or(f.to, f.Back), http.StatusSeeOther)
		return
	}
	for _, in := range f.Fields {
		if in.Kind == "password" && in.isChanged { // it is not shown, and an empty field would keep the old one
			in.Error = cmp.Or(in.Error, "type the secret again")
			in.Required = true
		}
	}
	p := d.pages["form"]
	p.view = func(context.Context, url.Values, *pageState) (any, error) { return f, nil }
	r.URL.RawQuery = url.Values{"do": {f.Do}, "namespace": {f.namespace}}.Encode()
	page := d.load(r, "form", p, new(pageState))
	if !f.Confirms {
		page.status = cmp.Or(page.status, http.StatusConflict)
	}
	d.respond(w, page)
}

// echo returns the form as it was sent, because its subject cannot be read now.
func (f *form) echo(err error) {
	f.Problem = errorText(err)
	f.Fields = nil
	f.Hidden = maps.Clone(f.sent)
	f.Hidden.Del("do") // the button has it
	for _, name := range slices.Sorted(maps.Keys(f.sent)) {
		if was := f.sent.Get(wasPrefix + name); was != "" && was != digestOfText(f.sent.Get(name)) {
			in := &field{Name: name, Label: name, Kind: "area", Text: f.sent.Get(name), Was: was, isChanged: true}
			if name == "secret" {
				in.Kind = "password"
			}
			f.Fields = append(f.Fields, in)
			f.Hidden.Del(name)
		}
	}
}

// submit reports whether the form is done.
func (f *form) submit(ctx context.Context, save saver) bool {
	var isInvalid, hasChanges, hasVisibleChanges bool
	for _, in := range f.Fields {
		if in.Required && strings.TrimSpace(in.Text) == "" {
			in.Error = "this field is required"
		}
		isInvalid = isInvalid || in.Error != ""
		hasChanges = hasChanges || in.isChanged
		hasVisibleChanges = hasVisibleChanges || (in.isChanged && in.Kind != "password")
	}
	isStale := f.isEdit && f.sent.Get("revision") != f.Hidden.Get("revision")
	// Only the cluster can tell the second click on a new secret from a stale form.
	confirmsSecret := f.Secret != "" && f.sent.Get("confirmed") == f.confirmation()
	switch {
	case isStale && hasVisibleChanges && !confirmsSecret:
		f.Problem = "Nothing was saved, because this has been changed since you opened the form. " +
			"It now shows the current values with your changes."
		for _, in := range f.Fields {
			in.Error = cmp.Or(in.conflict, in.Error)
		}
	case isInvalid:
	case f.isEdit && !hasChanges: // also the second of two clicks
		return true
	case slices.ContainsFunc(f.Questions, func(q question) bool { return q.Chosen == "" }):
		f.Problem = "Nothing has happened yet. Choose an answer for each step."
	case (len(f.Warnings) > 0 || f.Secret != "") && f.sent.Get("confirmed") != f.confirmation():
		f.Confirms = true
		f.Hidden.Set("confirmed", f.confirmation())
	default:
		err := save(ctx)
		if err != nil {
			f.blame(err)
		}
		return err == nil
	}
	return false
}

// confirmation identifies what the user confirms. It has no counts, which a busy queue keeps changing.
func (f *form) confirmation() string {
	values := url.Values{"": {f.Secret, strings.Repeat("!", len(f.Warnings))}}
	for _, in := range f.Fields {
		values.Set(in.Name, digestOfText(in.Text))
	}
	return digestOfText(values.Encode())
}

// blame puts the cluster's refusal beside the changed field that it names first, or the only one.
func (f *form) blame(err error) {
	changed := slices.DeleteFunc(slices.Clone(f.Fields), func(in *field) bool { return !in.isChanged })
	text := errorText(err)
	for word := range strings.FieldsFuncSeq(text, func(r rune) bool { return !unicode.IsLetter(r) }) {
		if i := slices.IndexFunc(changed, func(in *field) bool { return strings.EqualFold(in.Name, word) }); i >= 0 {
			changed[i].Error = text
			return
		}
	}
	if len(changed) == 1 && connect.CodeOf(err) == connect.CodeInvalidArgument {
		changed[0].Error = text
	} else {
		f.Problem = text
	}
}

// derivedID returns the ID of what a form creates. It is the same if a page sends the same values
// again, as a double click does, and "" if the form has no page's ID.
func derivedID(sent url.Values) string {
	id, err := ulid.ParseStrict(sent.Get("page"))
	if err != nil {
		return ""
	}
	sum := sha256.Sum256([]byte(sent.Encode()))
	copy(id[6:], sum[:])
	return id.String()
}
