//go:build full

package callback

import (
	"context"
	"crypto/hmac"
	"crypto/sha256"
	"encoding/base64"
	"errors"
	"fmt"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/fanfold/fanfold/sdk"
	"github.com/fanfold/fanfold/sdk/sdktest"
)

const secret = "shared with the provider" // the application has it in base64

// bank is a Provider with a ledger. Unless a test intervenes, each charge takes the money and stays
// silent, which is the worst case for a customer with two cards.
type bank struct {
	*testing.T
	cluster   *sdktest.Cluster
	job       *sdk.Job[string]
	started   chan string      // the key of each charge
	inCharge  func(key string) // runs before Charge returns
	lostReply string           // the card for which Charge returns an error after its effect
	noVoid    bool

	mu     sync.Mutex
	cards  map[string]string // by key
	voided map[string]bool
}

func (b *bank) Charge(_ context.Context, key, card string) error {
	b.mu.Lock()
	b.cards[key] = card
	b.mu.Unlock()
	if b.inCharge != nil {
		b.inCharge(key)
	}
	if card == b.lostReply {
		return errors.New("connection reset")
	}
	b.started <- key
	return nil
}

func (b *bank) Void(_ context.Context, key string) error {
	if b.noVoid {
		return sdk.Permanent(errors.New("cannot void"))
	}
	b.mu.Lock()
	defer b.mu.Unlock()
	b.voided[key] = true
	return nil
}

func inBank(t *testing.T, test func(b *bank)) {
	synctest.Test(t, func(t *testing.T) {
		test(&bank{
			T: t, cluster: sdktest.NewCluster(t, 1),
			started: make(chan string, 10), cards: map[string]string{}, voided: map[string]bool{},
		})
	})
}

func (b *bank) must(err error) {
	b.Helper()
	if err != nil {
		b.Fatal(err)
	}
}

func (b *bank) pay(cards ...string) {
	pay, void := Tasks(b)
	b.cluster.StartWorker(sdk.WorkerConfig{}, pay, void)
	var err error
	b.job, err = pay.Submit(b.Context(), b.cluster.Client(), cards)
	b.must(err)
}

func eventOf(key, status, receipt string) string {
	return fmt.Sprintf(`{"reference": %q, "status": %q, "receipt": %q}`, key, status, receipt)
}

// post signs a body with one secret, and returns the status of a handler that has another.
func (b *bank) post(body, signedWith, checkedWith string) int {
	mac := hmac.New(sha256.New, []byte(signedWith))
	fmt.Fprintf(mac, "event.%d.%s", time.Now().Unix(), body)
	ctx, cancel := context.WithTimeout(b.Context(), 10*time.Second)
	defer cancel()
	request := httptest.NewRequestWithContext(ctx, "POST", "/payments", strings.NewReader(body))
	request.Header.Set("Webhook-Id", "event")
	request.Header.Set("Webhook-Timestamp", fmt.Sprint(time.Now().Unix()))
	request.Header.Set("Webhook-Signature", "v1,"+base64.StdEncoding.EncodeToString(mac.Sum(nil)))
	response := httptest.NewRecorder()
	Handler(b.cluster.Client(), base64.StdEncoding.EncodeToString([]byte(checkedWith))).ServeHTTP(response, request)
	return response.Code
}

func (b *bank) report(key, status, receipt string) {
	b.Helper()
	if code := b.post(eventOf(key, status, receipt), secret, secret); code != http.StatusOK {
		b.Errorf("the callback %q about %q has status %d", status, key, code)
	}
}

// want checks the job's receipt, which is "" if it fails, and which cards remain charged.
func (b *bank) want(receipt string, cards ...string) {
	b.Helper()
	got, err := b.job.Await(b.Context())
	b.mu.Lock()
	defer b.mu.Unlock()
	var charged []string
	for key, card := range b.cards {
		if !b.voided[key] {
			charged = append(charged, card)
		}
	}
	if got != receipt || (err == nil) != (receipt != "") || !slices.Equal(charged, cards) {
		b.Errorf("receipt %q, error %v, charged %v; want %q and %v", got, err, charged, receipt, cards)
	}
}

func TestCallback_Early(t *testing.T) {
	inBank(t, func(b *bank) {
		b.inCharge = func(key string) { b.report(key, "paid", "r1") }
		b.pay("visa", "amex")
		b.want("r1", "visa")
	})
}

func TestCallback_Doubled(t *testing.T) {
	inBank(t, func(b *bank) {
		b.pay("visa", "amex")
		first := <-b.started
		b.report(first, "declined", "")
		b.report(first, "declined", "")
		second := <-b.started
		b.report(first, "declined", "")
		b.report(second, "pending", "")
		b.report(second, "paid", "r2")
		b.want("r2", "amex")
		b.report(second, "paid", "r2")
	})
}

func TestCallback_LateDoesNotConfirmTheNextCard(t *testing.T) {
	inBank(t, func(b *bank) {
		b.pay("visa", "amex")
		first := <-b.started
		second := <-b.started
		b.report(first, "paid", "r1")
		b.want("")
		b.report(second, "paid", "r2")
	})
}

func TestCallback_LateDoesNotConfirmARetryOfTheJob(t *testing.T) {
	inBank(t, func(b *bank) {
		b.pay("visa")
		first := <-b.started
		synctest.Wait() // the retry of a function that was canceled during a step would need an answer
		b.must(b.job.Cancel(b.Context(), "by the customer"))
		b.want("")
		b.must(b.cluster.Client().Retry(b.Context(), b.job.ID()))
		second := <-b.started
		b.report(first, "paid", "r1")
		b.report(second, "paid", "r2")
		b.want("r2", "visa")
	})
}

func TestCallback_AChargeWithoutAReplyIsVoided(t *testing.T) {
	inBank(t, func(b *bank) {
		b.lostReply = "visa"
		b.pay("visa", "amex")
		select {
		case second := <-b.started:
			b.report(second, "paid", "r2")
		case <-time.After(time.Hour):
			b.Fatal("the second card was not tried")
		}
		b.want("r2", "amex")
	})
}

func TestCallback_NoSecondChargeWhileTheFirstStands(t *testing.T) {
	inBank(t, func(b *bank) {
		b.noVoid = true
		b.pay("visa", "amex")
		b.want("", "visa")
	})
}

func TestHandler_AcknowledgesOnlyWhatNeedsNoRepetition(t *testing.T) {
	inBank(t, func(b *bank) {
		b.pay("visa")
		key := <-b.started
		forged := eventOf(key, "paid", "forged")
		check := func(what string, got, want int) {
			if got != want {
				t.Errorf("%s: status %d, want %d", what, got, want)
			}
		}
		check("a wrong secret", b.post(forged, "a guess", secret), http.StatusUnauthorized)
		check("an unset secret", b.post(forged, "", ""), http.StatusUnauthorized)
		check("no JSON", b.post("{", secret, secret), http.StatusBadRequest)
		for _, foreign := range []string{"", "order 7", "01ARZ3NDEKTSV4RRFFQ69G5FAV/payment/0"} {
			b.report(foreign, "paid", "foreign")
		}
		node := b.cluster.KillLeader()
		check("no cluster", b.post(eventOf(key, "paid", "r1"), secret, secret), http.StatusServiceUnavailable)
		b.must(b.cluster.Restart(node))
		b.cluster.Leader()
		b.report(key, "paid", "r1")
		b.want("r1", "visa")
	})
}
