// Package cli holds what the commands of fanfold share. App has the standard streams, the global
// flags and the client of the target cluster. The rest of the package builds commands, and parses
// and formats the values that appear in more than one section of --help.
//
// An App serves one command line, and is not safe for concurrent use. Commands write data to
// App.Out, and everything else to App.Err. They must read these fields when they run, because
// --watch replaces them.
package cli

import (
	"cmp"
	"fmt"
	"io"
	"log/slog"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/fanfold/fanfold/cmd/fanfold/internal/apiclient"
	"github.com/fanfold/fanfold/cmd/fanfold/internal/exit"
	"github.com/fanfold/fanfold/cmd/fanfold/internal/output"
	"github.com/fanfold/fanfold/cmd/fanfold/internal/progress"
)

// App holds what all commands share: the standard streams and the global flags.
type App struct {
	Version  string // release number of this binary
	In       io.Reader
	Out, Err io.Writer
	Address  string // comma-separated node addresses; final after Client or ClientConfig
	Target   Target
	Format   string
	nodes    *apiclient.Client // cached by Client
	terminal io.Writer         // Err without the escaping of control characters, for progress bars
}

// New returns an App with the given release number and standard streams.
func New(version string, in io.Reader, out, errOut io.Writer) *App {
	return &App{Version: version, In: in, Out: out, Err: output.PlainWriter(errOut), terminal: errOut}
}

// Install connects a complete command tree to the App. It sets the streams, and adds the global
// flags, aliases, --watch and completions.
func (a *App) Install(root *cobra.Command) {
	root.SetOut(a.Out)
	root.SetErr(a.Err)
	addAliases(root)
	a.addWatchFlags(root)
	a.addCompletions(root)
	root.SilenceErrors, root.SilenceUsage = true, true
	root.SetFlagErrorFunc(func(_ *cobra.Command, err error) error { return exit.With(exit.Usage, "", err) })
	a.addTargetFlags(root.PersistentFlags())
	root.PersistentFlags().StringVarP(&a.Format, "output", "o", string(output.Table), output.Usage)
	var formats []cobra.Completion
	for _, f := range output.Formats {
		formats = append(formats, string(f))
	}
	// This fails only if the flag already has a completion.
	_ = root.RegisterFlagCompletionFunc("output", cobra.FixedCompletions(formats, cobra.ShellCompDirectiveNoFileComp))
	root.PersistentPreRunE = func(cmd *cobra.Command, _ []string) error {
		if err := cmp.Or(rejectEmptyFlags(cmd), checkSecretFlags(cmd)); err != nil {
			return err
		}
		a.Target.shunsSecret = shunsSecret(cmd)
		return output.Format(a.Format).Check()
	}
}

// Printer returns a printer for the format selected by -o.
func (a *App) Printer() output.Printer {
	return output.Printer{Out: a.Out, Format: output.Format(a.Format)}
}

// Note prints a line on standard error.
func (a *App) Note(format string, args ...any) { fmt.Fprintf(a.Err, format+"\n", args...) }

// Done prints a confirmation on standard error if err is nil. It returns err.
func (a *App) Done(err error, format string, args ...any) error {
	if err == nil {
		a.Note(format, args...)
	}
	return err
}

// NoteNextPage tells the user how to get the next page of a list, unless token is empty.
func (a *App) NoteNextPage(token string) {
	if token != "" {
		a.Note("more results: add --after %s", token)
	}
}

// BarInterval is how often progress bars are redrawn. Shorter operations show no bar.
const BarInterval = 500 * time.Millisecond

// Bars returns a function that draws progress bars on standard error, or nil if that is not a
// terminal.
func (a *App) Bars() func(...progress.Bar) {
	if !output.Terminal(a.terminal) {
		return nil
	}
	return progress.New(a.terminal).Show
}

// NewLogger returns a logger that writes key=value lines at the level given by --log.
func NewLogger(w io.Writer, level string) (*slog.Logger, error) {
	var at slog.Level
	if err := at.UnmarshalText([]byte(strings.ToUpper(level))); err != nil {
		return nil, exit.Usagef("invalid --log %q: use debug, info, warn or error", level)
	}
	return slog.New(slog.NewTextHandler(w, &slog.HandlerOptions{Level: at})), nil
}
