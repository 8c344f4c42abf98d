package schedules

import "github.com/fanfold/fanfold/fsm/internal/meta"

// VersionZones is the cluster version from which SetZones and SetSchedule.zone_release may be
// proposed.
const VersionZones = meta.VersionZones
