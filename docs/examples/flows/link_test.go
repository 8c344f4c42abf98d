//go:build full

package flows

import (
	"io"
	"net/http"
	"net/url"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/fanfold/fanfold/sdk"
	"github.com/fanfold/fanfold/sdk/sdktest"
)

// TestExpense_ByALink approves an expense on the page that the mailed link opens.
func TestExpense_ByALink(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		cluster := sdktest.NewCluster(t, 3)
		browser := &http.Client{Transport: &http.Transport{DisableKeepAlives: true}}
		cluster.ConfigureClients(func(c *sdk.ClientConfig) { browser.Transport.(*http.Transport).DialContext = c.Dialer })
		cluster.StartWorker(sdk.WorkerConfig{}, Expense)
		report := Report{ID: 7, Who: "bob", Amount: 30}
		job, err := Expense.Submit(t.Context(), cluster.Client(), report)
		if err != nil {
			t.Fatal(err)
		}
		link, err := mail(t.Context(), cluster.Client(), job.ID(), report)
		if err != nil {
			t.Fatal(err)
		}
		time.Sleep(30 * time.Hour)
		for range 2 { // a mail scanner opens the link, and then the approver
			page := read(t)(browser.Get(link))
			if !strings.Contains(page, "bob has spent 30 EUR. Do we pay that?") || !strings.Contains(page, "Approve") {
				t.Errorf("the page is\n%s", page)
			}
		}
		if page := read(t)(browser.PostForm(link, url.Values{"answer": {"1"}})); !strings.Contains(page, "Thank you") {
			t.Errorf("the page is\n%s", page)
		}
		if got, err := job.Await(t.Context()); got != "paid 30" || err != nil {
			t.Errorf("%s, %v", got, err)
		}
	})
}

func read(t *testing.T) func(*http.Response, error) string {
	return func(res *http.Response, err error) string {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
		defer res.Body.Close()
		page, err := io.ReadAll(res.Body)
		if err != nil {
			t.Fatal(err)
		}
		return string(page)
	}
}
