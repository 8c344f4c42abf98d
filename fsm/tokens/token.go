package tokens

import (
	"github.com/fanfold/fanfold/fsm/record"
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
)

var roleNames = [...]string{"", "read", "submit", "work", "operate", "admin", "backup", "join"}

// String returns the name that users see.
func (r Role) String() string {
	if int(r) < len(roleNames) {
		return roleNames[r]
	}
	return ""
}

// ParseRole is the inverse of Role.String.
func ParseRole(name string) (Role, bool) {
	for r := Read; r <= Join; r++ {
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
	return t.Name == u.Name && t.Sum == u.Sum && t.Role == u.Role && t.CreatedMS == u.CreatedMS && t.ExpiresMS == u.ExpiresMS && t.Bound.equal(u.Bound)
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
	t.Role, t.CreatedMS, t.ExpiresMS = Role(d.Byte()), d.Int(), d.Int()
	if len(d.B) > 0 {
		t.Namespaces, t.Queues = d.Strs(), d.Strs()
	}
	d.End()
	return t
}
