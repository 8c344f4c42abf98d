package queuecmd

import (
	"errors"
	"fmt"
	"strings"
	"unicode"
	"unicode/utf8"

	"github.com/spf13/cobra"

	"github.com/fanfold/fanfold/cmd/fanfold/internal/cli"
	"github.com/fanfold/fanfold/cmd/fanfold/internal/exit"
	"github.com/fanfold/fanfold/cmd/fanfold/internal/output"
	"github.com/fanfold/fanfold/cmd/fanfold/internal/userinput"
	"github.com/fanfold/fanfold/sdk/api/v1"
	"github.com/fanfold/fanfold/sdk/api/v1/apiv1connect"
)

func webhookCmd(a *cli.App) *cobra.Command {
	cmd := cli.Group("webhook", "Manage incoming and outgoing webhooks", webhookSourceCmd(a),
		webhookEndpointCmd(a), webhookDeliveryCmd(a))
	cmd.Example = cli.Examples(
		"fanfold webhook source set github --scheme github --secret @secret.txt --task ci.build",
		"fanfold webhook endpoint set alerts --url https://example.com/hooks --event job.failure",
	)
	return cmd
}

// hookName builds the API name of a source or an endpoint.
type hookName func(namespace, name string) *apiv1.WebhookName

func sourceName(namespace, name string) *apiv1.WebhookName {
	return &apiv1.WebhookName{Namespace: namespace, Kind: &apiv1.WebhookName_Source{Source: name}}
}

func endpointName(namespace, name string) *apiv1.WebhookName {
	return &apiv1.WebhookName{Namespace: namespace, Kind: &apiv1.WebhookName_Endpoint{Endpoint: name}}
}

// webhookChange returns the command that pauses, resumes or deletes a source or an endpoint.
func webhookChange(a *cli.App, verb, short, done string, of hookName, example string) *cobra.Command {
	var namespace string
	cmd := &cobra.Command{
		Use:     verb + " NAME",
		Short:   short,
		Example: cli.Examples(example),
		Args:    cli.Args(cobra.ExactArgs(1)),
		RunE: func(cmd *cobra.Command, args []string) error {
			_, err := a.Call(cmd.Context(), apiv1connect.FanfoldClient.ChangeWebhook,
				&apiv1.ChangeWebhookRequest{Name: of(namespace, args[0]), Change: verb})
			return a.Done(err, "%s %s", args[0], done)
		},
	}
	cli.NamespaceFlag(cmd, &namespace)
	return cmd
}

// webhookList returns the command that lists either sources or endpoints. keep removes the other
// kind from the response.
func webhookList(
	a *cli.App, what string, keep func(*apiv1.ListWebhooksResponse), table func(*output.Rows, *apiv1.ListWebhooksResponse),
) *cobra.Command {
	var namespace string
	cmd := &cobra.Command{
		Use:   "list",
		Short: "List " + what + " and their counters",
		Args:  cli.Args(cobra.NoArgs),
		RunE: func(cmd *cobra.Command, _ []string) error {
			answer, err := a.Call(cmd.Context(), apiv1connect.FanfoldClient.ListWebhooks,
				&apiv1.ListWebhooksRequest{Namespace: namespace})
			if err != nil {
				return err
			}
			keep(answer)
			return a.Printer().Message(answer, func(rows *output.Rows) { table(rows, answer) })
		},
	}
	cli.NamespaceFlag(cmd, &namespace)
	return cmd
}

// readSecrets reads the values of --secret: @FILE, or - for standard input. A secret on the command
// line would be visible to other users of the machine, and saved in the shell's history.
func readSecrets(a *cli.App, values []string) (secrets []string, err error) {
	for _, v := range values {
		name, ok := strings.CutPrefix(v, "@")
		if !ok && v != "-" {
			return nil, exit.With(exit.Usage, "use --secret @FILE, or --secret - to read it from standard input",
				errors.New("secrets are not accepted on the command line"))
		}
		if v == "-" {
			name = v
		}
		raw, err := a.ReadFile(name, "expected a file with a secret")
		if err != nil {
			return nil, err
		}
		text, err := userinput.Text(raw)
		if err != nil {
			return nil, exit.With(exit.Usage, "", fmt.Errorf("%s: %w", cli.FileName(name), err))
		}
		secret := strings.TrimSpace(string(text))
		if secret == "" {
			return nil, exit.Usagef("%s is empty: it must contain the secret", cli.FileName(name))
		}
		// Such characters cannot be typed into a sender's settings, and a secret that differs there
		// verifies no message.
		if at := strings.IndexFunc(secret, func(r rune) bool { return !unicode.IsPrint(r) }); at >= 0 {
			r, _ := utf8.DecodeRuneInString(secret[at:])
			return nil, exit.Usagef("%s contains the line break or invisible character %U: it must contain exactly one secret", cli.FileName(name), r)
		}
		secrets = append(secrets, secret)
	}
	return secrets, nil
}

// webhookState returns the state of a source or an endpoint.
func webhookState(paused bool, disabled string) string {
	switch {
	case disabled != "":
		return "DISABLED"
	case paused:
		return "PAUSED"
	}
	return "ACTIVE"
}

// lastAttemptText describes the outcome of the last attempt of an endpoint or a delivery.
func lastAttemptText(status uint32, err string) string {
	switch {
	case status != 0:
		return fmt.Sprint(status)
	case err != "":
		return "no response"
	}
	return "-"
}
