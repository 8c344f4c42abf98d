package main

import (
	"bytes"
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"
)

func TestFlags_AnEmptyValueIsRejected(t *testing.T) {
	t.Parallel()
	meaningful := []string{
		"fanfold context set --tls", "fanfold context set --token", "fanfold job bind --to",
		"fanfold workflow roll --from", "fanfold workflow roll --to", "fanfold context set --secret-file",
		"fanfold server --peers", "fanfold config print --peers",
	}
	var out, errOut bytes.Buffer
	root := newRoot(nil, &out, &errOut)
	var check func(cmd *cobra.Command)
	check = func(cmd *cobra.Command) {
		if err := cmd.ParseFlags(nil); err != nil { // adds the inherited flags
			t.Fatal(err)
		}
		cmd.Flags().VisitAll(func(f *pflag.Flag) {
			defer func() { f.Changed = false }() // or it would be reported in place of the next flag
			if cmd.Flags().Set(f.Name, "") != nil {
				return
			}
			err := root.PersistentPreRunE(cmd, nil)
			name := cmd.CommandPath() + " --" + f.Name
			want := f.Name != "after" && !slices.Contains(meaningful, name)
			if strings.Contains(fmt.Sprint(err), "--"+f.Name+" is empty") != want {
				t.Errorf("%s '' gives %v", name, err)
			}
		})
		for _, sub := range cmd.Commands() {
			check(sub)
		}
	}
	check(root)
}
