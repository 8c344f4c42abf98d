package dashboard

import (
	"bytes"
	"strings"
	"testing"

	apiv1 "github.com/fanfold/fanfold/sdk/api/v1"
)

func TestTokens_RevokingTheLastOneSaysWhatFollows(t *testing.T) {
	tokens := []*apiv1.Token{{Name: "root"}, {Name: "ci"}}
	for count, want := range map[int]bool{1: true, 2: false} {
		var page bytes.Buffer
		new(dashboard).render(&page, "tokens", &frame{View: &tokensView{Tokens: first(tokens[:count])}})
		asks := strings.Contains(page.String(), "</summary><div><p>This is the last token. Revoking it turns off")
		if asks != want || strings.Count(page.String(), `value="token.revoke"`) != count {
			t.Errorf("with %d tokens:\n%s", count, &page)
		}
	}
}
