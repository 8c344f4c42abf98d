package appchaos

import (
	"fmt"
	"net/netip"
	"os"
	"strings"

	"github.com/fanfold/fanfold/cluster"
)

// AcksFlag is the flag of the node command that names the file for [ConfigureNode].
const AcksFlag = "acks"

// ConfigureNode prepares a node of a sandbox. The user's clients keep no history, so the node
// appends the ID of each job to a file before it acknowledges it. The file is independent of the
// log, and survives a killed process. Webhooks may be delivered to this machine.
func ConfigureNode(c *cluster.Config, acks string) error {
	f, err := os.OpenFile(acks, os.O_CREATE|os.O_WRONLY|os.O_APPEND, 0o644)
	if err != nil {
		return err
	}
	c.Acknowledged = func(ids []string) {
		// The leading newline ends a line that a killed node has left incomplete.
		if _, err := f.WriteString("\n" + strings.Join(ids, "\n")); err != nil {
			fmt.Fprintln(os.Stderr, "cannot record acknowledged jobs:", err)
			os.Exit(1)
		}
	}
	c.BrowserHosts = []string{"localhost"}
	c.WebhookAllow = []netip.Prefix{netip.MustParsePrefix("127.0.0.0/8"), netip.MustParsePrefix("::1/128")}
	return nil
}
