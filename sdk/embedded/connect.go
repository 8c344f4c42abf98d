package embedded

import (
	"cmp"
	"errors"
	"os"
	"path/filepath"

	"github.com/fanfold/fanfold/sdk"
)

// connect is the counterpart of start for Config.Connect. It contacts no node, so that a replica
// can start during an outage.
func (n *Node) connect(dir string, cfg Config) error {
	c := cfg.Client
	c.Logger = cmp.Or(c.Logger, cfg.Logger)
	client, err := sdk.NewClient(c)
	if err != nil {
		return err
	}
	// The client would fall back to this machine's default port, which may be another cluster's.
	if len(c.Addresses) == 0 {
		_ = client.Close()
		return errors.New("Config.Connect is set, but Config.Client has no address: " +
			"set its Addresses, or use sdk.FromEnv with a FANFOLD_ADDR that is not empty")
	}
	nodes, err := newRemote(n.life, c, cfg.Logger)
	if err != nil {
		_ = client.Close()
		return err
	}
	warnOfUnused(dir, cfg)
	n.client = client
	n.serve(nodes, nil, cfg.Logger)
	return nil
}

// warnOfUnused reports what only an embedded node would use. Neither is an error, because one
// configuration must serve for both forms.
func warnOfUnused(dir string, cfg Config) {
	if _, err := os.Stat(filepath.Join(dir, "node.json")); err == nil {
		cfg.Logger.Warn("connecting to a cluster, although the directory holds a node: its jobs, schedules and "+
			"approval links work only if `fanfold server` runs it as a member of that cluster",
			"directory", dir, "cluster", cfg.Client.Addresses)
	}
	var ignored []string
	note := func(name string, isSet bool) {
		if isSet {
			ignored = append(ignored, name)
		}
	}
	note("Listen", cfg.Listen != "")
	note("Insecure", cfg.Insecure)
	note("MemoryBytes", cfg.MemoryBytes != 0)
	note("WebhookAllow", len(cfg.WebhookAllow) > 0)
	note("FinishUpgrade", cfg.FinishUpgrade)
	if len(ignored) > 0 {
		cfg.Logger.Warn("with embedded.Config.Connect, settings of the node have no effect: configure the servers",
			"ignored", ignored)
	}
}
