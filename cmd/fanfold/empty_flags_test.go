package main

import (
	"bytes"
	"slices"
	"strings"
	"testing"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/fanfold/fanfold/cmd/fanfold/internal/cli"
)

func TestFlags_AnEmptyValueIsRejectedOrWarns(t *testing.T) {
	t.Parallel()
	meaningful := []string{
		"fanfold context set --tls", "fanfold context set --token", "fanfold job bind --to",
		"fanfold workflow roll --from", "fanfold workflow roll --to", "fanfold context set --secret-file",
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
			err := root.PersistentPreRunE(cmd, nil) // it also rejects the empty --output
			name := cmd.CommandPath() + " --" + f.Name
			isRejected := f.Name == cli.HostsFlag || f.Name == cli.SecretFlag
			if isRejected {
				f.Changed = false // or the flags after it would never get to their warning
			}
			if isRejected && !slices.Contains(meaningful, name) {
				if err == nil || !strings.Contains(err.Error(), "--"+f.Name+" is empty") {
					t.Errorf("%s '' gives %v", name, err)
				}
				return
			}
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
