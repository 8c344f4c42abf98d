package webhook

import (
	"bytes"
	"encoding/base64"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/fanfold/fanfold/jepsen-lite/testrun"
)

// FuzzVerify parses its input as headers, an empty line and a body. Every scheme must reject a body
// that was not signed, and accept a signed one with the event type that encoding/json finds in it.
func FuzzVerify(f *testing.F) {
	const stamp, original = "1800000000", `{"id":"evt_1","Type":"x","data":{"type":[1,null]},"type":"paid"}`
	now, secrets := time.Unix(1_800_000_000, 0), [][]byte{[]byte("old"), []byte("new")}
	testrun.FuzzBatch{Seeds: testrun.FuzzSeeds(
		fmt.Sprintf("Webhook-Id: m\nWebhook-Timestamp: %s\nWebhook-Signature: v1,AAAA v1,%s\n\n%s", stamp, base64.StdEncoding.EncodeToString(standardSum(secrets[1], "m", stamp, []byte(original))), original),
		fmt.Sprintf("X-GitHub-Delivery: m\nX-GitHub-Event: push\nX-Hub-Signature-256: sha256=%x\n\n%s", sum(secrets[1], []byte(original)), original),
		fmt.Sprintf("Stripe-Signature: t=%s,v0=00,v1=%x\n\n%s", stamp, sum(secrets[1], []byte(stamp+"."+original)), original),
	)}.Fuzz(f, func(t *testing.T, message []byte) {
		head, body, _ := bytes.Cut(message, []byte("\n\n"))
		h := http.Header{}
		for line := range strings.SplitSeq(string(head), "\n") {
			name, value, _ := strings.Cut(line, ": ")
			h.Add(name, value)
		}
		for _, scheme := range []string{Standard, GitHub, Stripe} {
			m, err := Verify(scheme, h, body, secrets, now, time.Minute)
			if !errors.Is(err, ErrIncomplete) && !errors.Is(err, ErrSignature) && (err != nil || string(body) != original || (scheme == Standard && m.ID != "m")) {
				t.Fatalf("%s: %+v, %v", scheme, m, err)
			}
		}
		Sign(h, secrets[:1], "m", now, body)
		m, err := Verify(Standard, h, body, secrets, now, time.Minute)
		var members map[string]any
		whole := json.Unmarshal(body, &members) == nil
		if want, has := members["type"].(string); err != nil || (whole && has && m.Event != want) {
			t.Fatalf("signed: %+v, %v; want the type %q", m, err, want)
		}
	})
}
