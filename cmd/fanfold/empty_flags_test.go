package main

import (
	"bytes"
	"slices"
	"strings"
	"testing"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"
)

func TestFlags_AnEmptyValueIsRejectedOrWarns(t *testing.T) {
	t.Parallel()
	meaningful := []string{
		"fanfold context set --tls", "fanfold context set --token", "fanfold job bind --to",
		"fanfold workflow roll --from", "fanfold workflow roll --to",
	}
	var out, errOut bytes.Buffer
	root := newRoot(nil, &out, &errOut)
	var check func(cmd *cobra.Command)
	check = func(cmd *cobra.Command) {
		if err := cmd.ParseFlags(nil); err != nil { // adds the inherited flags
			t.Fatal(err)
		}
		cmd.Flags().VisitAll(func(f *pflag.Flag) {
			f.Changed = false // an inherited flag was set for the previous command
			if cmd.Flags().Set(f.Name, "") != nil {
				return
			}
			errOut.Reset()
			_ = root.PersistentPreRunE(cmd, nil) // it rejects the empty --output
			name := cmd.CommandPath() + " --" + f.Name
			want := f.Name != "after" && !slices.Contains(meaningful, name)
			if strings.Contains(errOut.String(), "warning: --"+f.Name+" is empty") != want || out.Len() > 0 {
				t.Errorf("%s '' prints %q, and %q on stdout", name, &errOut, &out)
			}
		})
		for _, sub := range cmd.Commands() {
			check(sub)
		}
	}
	check(root)
}
