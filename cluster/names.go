package cluster

import (
	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/fanfold/fanfold/cluster/internal/api"
	"github.com/fanfold/fanfold/cluster/internal/dashboard"
	"github.com/fanfold/fanfold/cluster/internal/sso"
	"github.com/fanfold/fanfold/cluster/internal/wal"
)

// This file has the names of internal packages that other top-level directories need.

type (
	// SSO configures how users sign in to the dashboard, and which roles they get.
	SSO = sso.Config
	// SSOProvider signs users in with OpenID Connect.
	SSOProvider = sso.Provider
	// SSOProxy is a trusted reverse proxy that identifies users in headers.
	SSOProxy = sso.Proxy

	// WAL is Raft's write-ahead log.
	WAL = wal.Log
	// WALOptions configures a WAL.
	WALOptions = wal.Options
)

// DefaultProxyGrace is the default of Config.ProxyGrace.
const DefaultProxyGrace = api.DefaultProxyGrace

// DashboardPath is the URL prefix of the dashboard.
const DashboardPath = dashboard.Path

// ParseSSORule parses WHO=ROLE or WHO=ROLE:NAMESPACE+NAMESPACE.
func ParseSSORule(text string) (sso.Rule, error) { return sso.ParseRule(text) }

// OpenWAL opens the write-ahead log in a directory, without a stable store.
func OpenWAL(fs vfs.FS, dir string, o WALOptions) (*WAL, error) { return wal.Open(fs, dir, o) }
