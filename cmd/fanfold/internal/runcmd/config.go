package runcmd

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"os"
	"slices"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"
	"go.yaml.in/yaml/v3"

	"github.com/fanfold/fanfold/cmd/fanfold/internal/cli"
	"github.com/fanfold/fanfold/cmd/fanfold/internal/exit"
	"github.com/fanfold/fanfold/cmd/fanfold/internal/output"
	"github.com/fanfold/fanfold/dag/wording"
	"github.com/fanfold/fanfold/jepsen-lite/child"
)

// Every server flag can also be set by an environment variable or in a configuration file:
// --log-store is FANFOLD_CONFIG_LOG_STORE, and log-store in the file. A flag overrides a variable,
// which overrides the file.

const (
	fileVariable    = "FANFOLD_CONFIG"
	settingVariable = fileVariable + "_"
	configFlag      = "config"
	maxConfigBytes  = 1 << 20
	fromDefault     = "default" // the source of a setting that nothing has set
)

// Setting is a server flag with its value and the source of that value.
type Setting struct {
	Name  string `json:"name"`
	Value string `json:"value"`
	From  string `json:"from"`
}

func variableOf(flag string) string {
	if flag == configFlag {
		return fileVariable
	}
	return settingVariable + strings.ToUpper(strings.ReplaceAll(flag, "-", "_"))
}

// resolveSettings fills in the flags that the command line has not set, from the environment and
// the configuration file, and returns every setting with its source. names lists the flags that can
// be set this way.
func resolveSettings(flags *pflag.FlagSet, names []string) ([]Setting, error) {
	from := map[string]string{}
	for _, name := range names {
		if flags.Changed(name) {
			from[name] = "--" + name
		}
	}
	known, variables := map[string]string{}, []string{}
	for _, name := range names {
		known[variableOf(name)] = name
		variables = append(variables, strings.ToLower(strings.TrimPrefix(variableOf(name), settingVariable)))
	}
	var errs []error
	set := func(name, value, source string) {
		if from[name] != "" {
			return
		}
		if err := flags.Set(name, value); err != nil {
			errs = append(errs, fmt.Errorf("%s: %w", source, err))
		}
		from[name] = source
	}
	for _, line := range os.Environ() {
		variable, value, _ := strings.Cut(line, "=")
		if (variable != fileVariable && !strings.HasPrefix(variable, settingVariable)) || value == "" {
			continue
		}
		if name := known[variable]; name != "" {
			set(name, value, variable)
		} else {
			err := fmt.Errorf("unknown variable %s", variable)
			if nearest := wording.Nearest(strings.ToLower(strings.TrimPrefix(variable, settingVariable)), variables); nearest != "" {
				err = fmt.Errorf("%w: did you mean %s%s?", err, settingVariable, strings.ToUpper(nearest))
			}
			errs = append(errs, err)
		}
	}
	if path := flags.Lookup(configFlag).Value.String(); path != "" {
		inFile, err := ReadSettings(path)
		if err != nil {
			errs = append(errs, err)
		}
		for _, s := range inFile {
			if slices.Contains(names, s.Name) && s.Name != configFlag {
				set(s.Name, s.Value, s.From)
			} else {
				errs = append(errs, fmt.Errorf("%s: %w", s.From, unknownKey(s.Name, names)))
			}
		}
	}
	for _, name := range names {
		// An empty variable would silently remove a protection, unless the value comes from elsewhere.
		if _, isSet := os.LookupEnv(variableOf(name)); isSet && from[name] == "" {
			errs = append(errs, cli.EmptyError(variableOf(name)))
		}
	}
	if len(errs) > 0 {
		return nil, exit.With(exit.Usage, "`fanfold config print` shows every setting and its source", errors.Join(errs...))
	}
	var all []Setting
	for _, name := range names {
		source := cmp.Or(from[name], fromDefault)
		all = append(all, Setting{name, strings.Trim(flags.Lookup(name).Value.String(), "[]"), source})
	}
	return all, nil
}

func unknownKey(name string, known []string) error {
	if nearest := wording.Nearest(name, known); nearest != "" {
		return fmt.Errorf("unknown key %q: did you mean %q?", name, nearest)
	}
	return fmt.Errorf("unknown key %q", name)
}

// ReadSettings parses a configuration file in YAML or JSON. Each key has one value or a list of
// values.
func ReadSettings(path string) (all []Setting, err error) {
	f, err := os.Open(path)
	if err != nil {
		return nil, err
	}
	defer f.Close()
	content, err := io.ReadAll(io.LimitReader(f, maxConfigBytes+1))
	if err != nil || len(content) > maxConfigBytes {
		return nil, errors.Join(err,
			fmt.Errorf("%s is not a readable configuration file of at most %d bytes", path, maxConfigBytes))
	}
	var doc yaml.Node
	if err := yaml.Unmarshal(content, &doc); err != nil {
		return nil, fmt.Errorf("%s: %w", path, err)
	}
	if len(doc.Content) == 0 {
		return nil, nil
	}
	if doc.Content[0].Kind != yaml.MappingNode {
		return nil, fmt.Errorf("%s: expected one setting per line, such as id: n1", path)
	}
	seen := map[string]bool{}
	pairs := doc.Content[0].Content
	for i := 0; i+1 < len(pairs); i += 2 {
		key, value := pairs[i], cmp.Or(pairs[i+1].Alias, pairs[i+1])
		at := fmt.Sprintf("%s:%d", path, key.Line)
		if seen[key.Value] {
			return nil, fmt.Errorf("%s: duplicate key %s", at, key.Value)
		}
		seen[key.Value] = true
		var items []string
		switch value.Kind {
		case yaml.ScalarNode:
			items = []string{value.Value}
		case yaml.SequenceNode:
			for _, item := range value.Content {
				items = append(items, cmp.Or(item.Alias, item).Value)
			}
		}
		if len(items) == 0 || slices.Contains(items, "") {
			return nil, fmt.Errorf("%s: %s needs a value or a list of values", at, key.Value)
		}
		all = append(all, Setting{key.Value, strings.Join(items, ","), at})
	}
	return all, nil
}

// settingNames returns the names of the flags that a file or a variable can set.
func settingNames(flags *pflag.FlagSet) (names []string) {
	flags.VisitAll(func(f *pflag.Flag) {
		if f.Name != child.ParentFlag && f.Name != "help" {
			names = append(names, f.Name)
		}
	})
	return names
}

func configCmd(a *cli.App) *cobra.Command {
	cmd := cli.Group("config", "Inspect a node's configuration", configPrintCmd(a))
	cmd.Example = cli.Examples("fanfold config print --config /etc/fanfold.yaml")
	return cmd
}

func configPrintCmd(a *cli.App) *cobra.Command {
	server := serverCmd(a)
	names := settingNames(server.Flags())
	cmd := &cobra.Command{
		Use:     "print [FLAG...]",
		Short:   "Print the effective server configuration and its sources",
		Example: cli.Examples("fanfold config print --config /etc/fanfold.yaml"),
		Args:    cli.Args(cobra.NoArgs),
		Long: "Accepts the flags of `fanfold server`, and prints each setting with its value and source: a\n" +
			"flag, an environment variable, a line of the configuration file, or the default.",
		RunE: func(cmd *cobra.Command, _ []string) error {
			all, err := resolveSettings(cmd.Flags(), names)
			if err != nil {
				return err
			}
			return a.Printer().Value(all, func(rows *output.Rows) {
				rows.Add("SETTING", "VALUE", "FROM")
				for _, s := range all {
					rows.Add(s.Name, output.Dash(s.Value), s.From)
				}
			})
		},
	}
	cmd.Flags().AddFlagSet(server.Flags())
	return cmd
}
