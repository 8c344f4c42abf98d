package dashboard

import (
	"bytes"
	"strings"
	"testing"

	apiv1 "github.com/fanfold/fanfold/sdk/api/v1"
)

func TestTokens_TheLastOneHasNoButton(t *testing.T) {
	tokens := []*apiv1.Token{{Name: "root"}, {Name: "ci"}}
	for count, want := range map[int]int{1: 0, 2: 2} {
		var page bytes.Buffer
		new(dashboard).render(&page, "tokens", &frame{View: &tokensView{Tokens: first(tokens[:count])}})
		explains := strings.Contains(page.String(), "create another admin token first")
		if explains != (want == 0) || strings.Count(page.String(), `value="token.revoke"`) != want {
			t.Errorf("with %d tokens:\n%s", count, &page)
		}
	}
}
