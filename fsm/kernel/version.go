package kernel

import (
	"fmt"

	"github.com/fanfold/fanfold/fsm/record"
)

// The versions of what entries do. A replica that runs yesterday's program and one that runs today's apply the same log, and
// have to end with the same state. So whatever an entry leads to stays as it is for good, and a change of it begins with a new
// version, on all replicas at the same index: FinishUpgrade. A new cluster begins at Version.
//
// One version is enough for all that comes with a release. New code asks Tx.Since; what the old one did stays beside it.
const (
	Version1 = 1 // commit 9d9adf1; clusters of before have no version stored, and this one
	Version2 = 2 // commit 053bf33
	Version3 = 3
	Version4 = 4 // commit 98b4efe
	Version5 = 5
)

// VersionConnected is the version that SetConnected may be proposed from.
const VersionConnected = Version2

// VersionStartJob is the version that StartJob may be proposed from.
const VersionStartJob = Version2

// VersionSignals is the version that signals may be sent from.
const VersionSignals = Version3

// VersionSteer is the version that jobs may be paused from.
const VersionSteer = Version3

// VersionTokens is the version that tokens may be made from.
const VersionTokens = Version2

// VersionBounds is the version that tokens may be bounded from, or be for backups alone.
const VersionBounds = Version3

// VersionAudit is the version that commands may say by whom they are from.
const VersionAudit = Version3

// VersionItems is the version from which on items of maps are granted and reported in stretches.
const VersionItems = Version4

// VersionNamespaces is the version that namespaces may be set from.
const VersionNamespaces = Version3

// VersionByValue is the version that a submission may have Unique.by_value from.
const VersionByValue = Version2

// VersionRangeHash is the version from which HashState may ask for a key range.
const VersionRangeHash = Version5

// VersionRemovedNodes is the version from which the state records removed nodes.
const VersionRemovedNodes = Version5

// VersionEventPatterns is the version from which every leader understands wildcards and GitHub
// actions in a webhook source's event filter.
const VersionEventPatterns = Version5

// VersionRerun is the version from which a retry follows dag.Graph.Rerun, and steps store the
// history that it needs.
const VersionRerun = Version5

// VersionNestedSagas is the version from which compensation covers child jobs, the losers of races
// and finally steps.
const VersionNestedSagas = Version5

// VersionQueueRules is the version from which keys, purges, quotas, catch-up and namespace deletion
// account for child jobs, duplicates and changed inputs.
const VersionQueueRules = Version5

// VersionAnnounce is the version from which workers announce task defaults, have their tasks
// isolated after a crash, and report stuck handlers.
const VersionAnnounce = Version5

// VersionRetryNow is the version from which StartJob can end backoffs.
const VersionRetryNow = Version5

// VersionRepeats is the version from which a repeated submission is compared by workflow name and
// input.
const VersionRepeats = Version5

// VersionEndOnce is the version from which a job cannot end twice, and wrong job counters are
// repaired.
const VersionEndOnce = Version5

// VersionNamespaceIDs is the version from which every namespace has an ID of its own.
const VersionNamespaceIDs = Version5

// VersionReusedIDs is the version from which keys and timers that outlive a job leave a new job
// with the same ID alone.
const VersionReusedIDs = Version5

// VersionSignalBuffers is the version from which buffered signals outlive their job's end, and are
// delivered in order of arrival across names, one to a select.
const VersionSignalBuffers = Version5

// VersionPromptAgain is the version from which a job continues as new in the entry that ends its run.
const VersionPromptAgain = Version5

// Version is the newest that this program knows. A state or a log that is beyond it is refused with ErrFormat.
const Version = Version5

// Since reports whether the cluster is at version v or later.
func (t *Tx) Since(v uint32) bool { return t.M.State.version >= v }

// Version is the version that the cluster is at: what may be proposed goes by it. A command that came with a later one ends the
// programs that do not know it.
func (m *Machine) Version() uint32 { return m.version.Load() }

func checkVersion(v uint32) {
	if v > Version {
		panic(record.Fault{Err: fmt.Errorf("%w (the cluster is at version %d, and this program knows %d)", record.ErrFormat, v, Version)})
	}
}
