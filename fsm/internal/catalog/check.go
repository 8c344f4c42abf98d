package catalog

import (
	"strings"

	"github.com/fanfold/fanfold/fsm/internal/kernel"
	"github.com/fanfold/fanfold/fsm/internal/meta"
	"github.com/fanfold/fanfold/fsm/internal/record"
)

// Check verifies that the releases count their sessions and own the definitions, and that each
// namespace's usage is the size of those.
func Check(c *kernel.Checker) {
	balance := map[string]int64{} // what is stored, less what the records say
	for k, b := range c.Machine.Stored().ScanTag(record.TagCatalog) {
		namespace, _, _ := strings.Cut(string(k[2:]), "\x00")
		switch k[1] {
		case partDefinition:
			balance[string(k)]++
			balance["live bytes of "+namespace] += int64(Size(decodeWorkflow(b)))
		case partRetired:
			balance["retired bytes of "+namespace] += int64(Size(decodeWorkflow(b)))
		case partUsage:
			balance["live bytes of "+namespace] -= int64(decodeUsage(b).live)
			balance["retired bytes of "+namespace] -= int64(decodeUsage(b).retired)
		case partArchived:
			balance["archived bytes of "+namespace] += int64(Size(decodeWorkflow(b)))
		case partArchive:
			balance["archived bytes of "+namespace] -= int64(decodeArchive(b).size)
		case partMembers:
			balance[string(k)] -= int64(decodeMembers(b))
		case partRelease:
			r := decodeRelease(b)
			balance[string(k)] -= int64(r.sessions)
			for _, definition := range r.definitions {
				balance[string(definition)]--
			}
		case partSession:
			if s := c.Machine.Session(record.BigEndian.Uint64(k[2:])); s != nil && !s.Draining {
				balance[string(b)]++
				if s.Version != "" && c.Machine.State.Version >= meta.VersionPinnedGraphs {
					balance[string(keyMembers(s, b))]++
				}
			}
		}
	}
	for what, off := range balance { // Order-independent: only reports.
		if off != 0 {
			c.Bad("the catalog's count of %q is off by %d", what, off)
		}
	}
}
