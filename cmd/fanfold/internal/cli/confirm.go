package cli

import (
	"bufio"
	"context"
	"fmt"
	"io"
	"strings"

	"github.com/fanfold/fanfold/cmd/fanfold/internal/exit"
)

// maxAnswerBytes exceeds the length of any name.
const maxAnswerBytes = 1024

// Confirm prints a prompt, and returns an error unless the user then types name. outcome ends that
// error, as in "nothing was deleted". The command must have the flag --yes.
func (a *App) Confirm(ctx context.Context, prompt, name, outcome string) error {
	fmt.Fprint(a.Err, prompt)
	typed := make(chan string, 1)
	go func() { // a read cannot be canceled, and Ctrl-C must not wait for it
		line, _ := bufio.NewReader(io.LimitReader(a.In, maxAnswerBytes)).ReadString('\n')
		typed <- line
	}()
	select {
	case <-ctx.Done():
		fmt.Fprintln(a.Err)
		return ctx.Err()
	case line := <-typed:
		if strings.TrimSpace(line) == name {
			return nil
		}
		if !strings.HasSuffix(line, "\n") {
			fmt.Fprintln(a.Err)
		}
		return exit.With(exit.Usage, "use --yes to skip the confirmation",
			fmt.Errorf("not confirmed: %s", outcome))
	}
}
