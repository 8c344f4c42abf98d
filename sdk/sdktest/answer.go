package sdktest

import (
	"context"
	"fmt"
	"html"
	"io"
	"net/http"
	"regexp"
	"strings"

	"github.com/fanfold/fanfold/sdk"
	"github.com/fanfold/fanfold/sdk/api/wire"
	"github.com/fanfold/fanfold/sdk/internal/private"
)

var (
	answerButton = regexp.MustCompile(`<button name="answer" value="(\d+)"><bdi>([^<]*)`)
	pageNote     = regexp.MustCompile(`<p role="(?:alert|status)">(.*)</p>`)
	htmlTag      = regexp.MustCompile(`<[^>]*>`)
)

// maxPageBytes is more than the largest page of a link.
const maxPageBytes = 1 << 20

// Answer opens an approval link and presses the button with the given label, as its recipient would.
// It asks the client's first node, whatever public address the URL has. In a test with [Run], call it
// from a fake mailer, with [sdk.ClientOf].
//
// The error has the page's explanation. It matches [sdk.ErrConflict] if the link or its question is
// closed, [sdk.ErrNotFound] if the link's job has ended, and [sdk.ErrInvalid] if there is no such
// button.
func Answer(ctx context.Context, client *sdk.Client, url, label string) error {
	if err := answer(ctx, client, url, label); err != nil {
		return fmt.Errorf("sdktest: answer %q: %w", label, err)
	}
	return nil
}

func answer(ctx context.Context, client *sdk.Client, url, label string) error {
	start := strings.LastIndex(url, wire.AnswerPath)
	if start < 0 {
		return fmt.Errorf("%w: %q is not an approval link", sdk.ErrInvalid, url)
	}
	page, err := loadPage(ctx, client, http.MethodGet, url[start:], "")
	if err != nil {
		return err
	}
	var labels []string
	for _, button := range answerButton.FindAllStringSubmatch(page, -1) {
		text := html.UnescapeString(button[2])
		if text == label {
			_, err := loadPage(ctx, client, http.MethodPost, url[start:], "answer="+button[1])
			return err
		}
		labels = append(labels, text)
	}
	if len(labels) == 0 {
		return fmt.Errorf("%w: %s", sdk.ErrConflict, notesOf(page))
	}
	return fmt.Errorf("%w: the page has the buttons %q", sdk.ErrInvalid, labels)
}

func loadPage(ctx context.Context, client *sdk.Client, method, path, form string) (string, error) {
	req, err := http.NewRequestWithContext(ctx, method, private.Of(client).FirstURL()+path, strings.NewReader(form))
	if err != nil {
		return "", err
	}
	req.Header.Set("Content-Type", "application/x-www-form-urlencoded")
	res, err := private.Of(client).HTTPClient().Do(req)
	if err != nil {
		return "", err
	}
	defer res.Body.Close()
	body, err := io.ReadAll(io.LimitReader(res.Body, maxPageBytes))
	if err != nil {
		return "", err
	}
	page := string(body)
	switch res.StatusCode {
	case http.StatusOK:
		return page, nil
	case http.StatusNotFound:
		return "", fmt.Errorf("%w: %s", sdk.ErrNotFound, notesOf(page))
	case http.StatusConflict, http.StatusGone:
		return "", fmt.Errorf("%w: %s", sdk.ErrConflict, notesOf(page))
	}
	return "", fmt.Errorf("%s: %s", res.Status, notesOf(page))
}

// notesOf returns what a page says in place of its buttons.
func notesOf(page string) string {
	var notes []string
	for _, note := range pageNote.FindAllStringSubmatch(page, -1) {
		notes = append(notes, html.UnescapeString(htmlTag.ReplaceAllString(note[1], "")))
	}
	return strings.Join(notes, "; ")
}
