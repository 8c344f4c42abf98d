//go:build full

package main

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/fanfold/fanfold/sdk"
	"github.com/fanfold/fanfold/sdk/sdktest"
)

var (
	article    = Article{Author: "ann", Title: "Tides", Text: "High\nand low"}
	marchFirst = time.Date(2027, 3, 1, 12, 0, 0, 0, time.UTC)
)

func must[T any](v T, err error) T {
	if err != nil {
		panic(err)
	}
	return v
}

func newService(t *testing.T) *service {
	return &service{url: "https://example.org", mail: mailbox(t.TempDir())}
}

// find returns the first line of each message whose subject starts with the given text.
func (m mailbox) find(subject string) (lines []string) {
	for _, name := range must(filepath.Glob(filepath.Join(string(m), "*.txt"))) {
		head, body, _ := strings.Cut(string(must(os.ReadFile(name))), "\n\n")
		if strings.Contains(head, "Subject: "+subject) {
			line, _, _ := strings.Cut(body, "\n")
			lines = append(lines, line)
		}
	}
	return lines
}

func TestReview_ExpiresAfterAWeek(t *testing.T) {
	s := newService(t)
	got := sdktest.Run(t, Review, article, sdktest.Register(Review.Bind(s.review)), sdktest.StartClockAt(marchFirst))
	if got != "Expired on 2027-03-08" {
		t.Errorf("got %q", got)
	}
}

func TestReview_TellsTheAuthorTheAnswer(t *testing.T) {
	for answer, subject := range map[string]string{"Accept": "Accepted: Tides", "Reject": "Rejected: Tides"} {
		s := newService(t)
		synctest.Test(t, func(t *testing.T) {
			cluster := sdktest.NewCluster(t, 1)
			cluster.StartWorker(sdk.WorkerConfig{}, Review.Bind(s.review))
			job := must(Review.Submit(t.Context(), cluster.Client(), article))
			time.Sleep(time.Minute)
			must(0, sdktest.Answer(t.Context(), cluster.Client(), s.mail.find("Review: Tides")[0], answer))
			must(job.Await(t.Context()))
		})
		if got := s.mail.find(subject); len(got) != 1 {
			t.Errorf("%s: %q", subject, got)
		}
	}
}

func TestDigest_ComesEveryMorning(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		time.Sleep(time.Until(marchFirst))
		s := newService(t)
		cluster := sdktest.NewCluster(t, 1)
		cluster.StartWorker(sdk.WorkerConfig{}, Review.Bind(s.review), Digest.Bind(s.digest))
		must(0, schedule(t.Context(), cluster.Client()))
		must(Review.Submit(t.Context(), cluster.Client(), article))
		time.Sleep(24 * time.Hour)
		if got := s.mail.find("Digest of 2027-03-02"); len(got) != 1 || got[0] != "Open reviews: 1" {
			t.Errorf("got %q", got)
		}
	})
}
