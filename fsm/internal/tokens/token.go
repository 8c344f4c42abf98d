package tokens

import (
	"bytes"
	"slices"

	"github.com/fanfold/fanfold/fsm/internal/record"
	"github.com/fanfold/fanfold/fsm/internal/refusal"
)

// Role determines what the holder of a token may do. The numbers are stored: never change or reuse
// one.
type Role uint8

// The roles.
const (
	Read    Role = 1 // read everything
	Submit  Role = 2 // read everything, and submit, start and cancel jobs
	Work    Role = 3 // run tasks
	Operate Role = 4 // manage jobs, queues, schedules and webhooks
	Admin   Role = 5 // everything, including nodes, tokens and backups
	Backup  Role = 6 // take backups, and run tasks, as a scheduled backup requires
	Join    Role = 7 // join a node to the cluster, which gives that node all data
	Metrics Role = 8 // read /metrics, and nothing else
)

var roleNames = [...]string{"", "read", "submit", "work", "operate", "admin", "backup", "join", "metrics"}

// String returns the name that users see.
func (r Role) String() string {
	if int(r) < len(roleNames) {
		return roleNames[r]
	}
	return ""
}

// ParseRole is the inverse of Role.String.
func ParseRole(name string) (Role, bool) {
	for r := Read; r <= Metrics; r++ {
		if r.String() == name {
			return r, true
		}
	}
	return 0, false
}

// Token describes an access token and its permissions. The secret itself is never stored.
type Token struct {
	Name      string
	Sum       [32]byte // SHA-256 of the secret
	Role      Role
	CreatedMS int64 // wall time, as is ExpiresMS
	ExpiresMS int64 // 0 means never
	Bound
}

func (t *Token) equal(u *Token) bool {
	return t.Name == u.Name && t.Sum == u.Sum && t.Role == u.Role && t.CreatedMS == u.CreatedMS &&
		t.ExpiresMS == u.ExpiresMS && t.Bound.equal(u.Bound)
}

// permanentAdmin reports whether t is an admin token without an expiry.
func (t *Token) permanentAdmin() bool { return t.Role == Admin && t.ExpiresMS == 0 }

// expired reports whether t has expired at wall time now, in Unix milliseconds.
func (t *Token) expired(now int64) bool { return t.ExpiresMS != 0 && t.ExpiresMS <= now }

func (t *Token) encode() []byte {
	e := record.NewEncoder(56)
	e.Raw(t.Sum[:])
	e.Byte(byte(t.Role))
	e.Int(t.CreatedMS)
	e.Int(t.ExpiresMS)
	if !t.Whole() {
		e.Strs(t.Namespaces)
		e.Strs(t.Queues)
	}
	return e
}

func decodeToken(name string, b []byte) *Token {
	d := record.NewDecoder("token", b)
	t := &Token{Name: name}
	copy(t.Sum[:], d.Raw(len(t.Sum)))
	t.Role = Role(d.Byte())
	t.CreatedMS = d.Int()
	t.ExpiresMS = d.Int()
	if len(d.Rest) > 0 {
		t.Namespaces, t.Queues = d.Strs(), d.Strs()
	}
	d.End()
	return t
}

// scopeMax limits the namespaces, and separately the queues, in a token's scope. Every call
// searches these lists.
const scopeMax = 100

// Bound is the scope of a token: the namespaces and queues that it may access. The zero value
// allows the whole cluster.
type Bound struct {
	Namespaces []string // empty means all
	Queues     []string // empty means all
}

// Whole reports whether the scope is the whole cluster.
func (b Bound) Whole() bool { return len(b.Namespaces) == 0 && len(b.Queues) == 0 }

// HasNamespace reports whether a namespace is in the scope.
func (b Bound) HasNamespace(name string) bool {
	return len(b.Namespaces) == 0 || slices.Contains(b.Namespaces, name)
}

// HasQueue reports whether a queue is in the scope.
func (b Bound) HasQueue(name string) bool {
	return len(b.Queues) == 0 || slices.Contains(b.Queues, name)
}

func (b Bound) equal(c Bound) bool {
	return slices.Equal(b.Namespaces, c.Namespaces) && slices.Equal(b.Queues, c.Queues)
}

// check rejects a scope that is malformed, or that a token with this role cannot have.
func (b Bound) check(role Role) *refusal.Refusal {
	if role == Metrics && !b.Whole() {
		return refusal.New(refusal.CodeInvalid, "a metrics token cannot be scoped, because metrics cover the whole cluster")
	}
	if whose := map[Role]string{Admin: "an admin's", Join: "a joining node's"}[role]; whose != "" && !b.Whole() {
		return refusal.New(refusal.CodeInvalid,
			"%s token applies to the whole cluster and cannot be scoped: for namespaces or queues, use the role %s",
			whose, Operate)
	}
	for what, names := range [...][]string{b.Namespaces, b.Queues} {
		kind := [...]string{"namespaces", "queues"}[what]
		if len(names) > scopeMax {
			return refusal.New(refusal.CodeTooLarge,
				"the token is scoped to %d %s, the limit is %d: create several tokens", len(names), kind, scopeMax)
		}
		for i, name := range names {
			if !refusal.ValidName(name) || slices.Contains(names[:i], name) {
				return refusal.New(refusal.CodeInvalid,
					"the %s of a token must be distinct names of 1 to 255 bytes, without control characters", kind)
			}
		}
	}
	return nil
}

func keyToken(name string) []byte { return append(record.NewKey(record.TagToken), name...) }

func parseToken(k []byte) (name string) { return string(k[1:]) }

// NodesRecord returns the storage key and value for the inter-node key: the random bytes from which
// nodes derive the secret that authenticates them to each other. Backups omit this record, so a
// backup gives no access to the cluster.
func NodesRecord(nodeKey []byte) (key, value []byte) {
	e := record.NewEncoder(40)
	e.Bytes(nodeKey)
	return keyNodes(), e
}

func keyNodes() []byte { return append(record.NewKey(record.TagNodes), "nodes"...) }

func decodeNodeKey(b []byte) []byte {
	if b == nil {
		return nil
	}
	d := record.NewDecoder("nodes", b)
	nodeKey := bytes.Clone(d.Bytes())
	d.End()
	return nodeKey
}
