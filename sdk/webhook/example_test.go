package webhook_test

import (
	"errors"
	"fmt"
	"net/http"
	"time"

	"github.com/fanfold/fanfold/sdk/webhook"
)

// A receiver accepts a signed message, and rejects it if the body was changed.
func ExampleVerify() {
	key, _ := webhook.NewSecret()
	secrets, now := [][]byte{key}, time.Now()
	header, body := http.Header{}, []byte(`{"type":"job.success"}`)
	webhook.Sign(header, secrets, "msg_1", now, body)

	message, err := webhook.Verify(webhook.Standard, header, body, secrets, now, 5*time.Minute)
	fmt.Println(message.ID, message.Event, err)
	_, err = webhook.Verify(webhook.Standard, header, []byte(`{}`), secrets, now, 5*time.Minute)
	fmt.Println(errors.Is(err, webhook.ErrSignature))
	// Output:
	// msg_1 job.success <nil>
	// true
}
