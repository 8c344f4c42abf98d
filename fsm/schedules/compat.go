package schedules

import "github.com/fanfold/fanfold/fsm/kernel"

// VersionZones is the cluster version from which SetZones and SetSchedule.zone_release may be
// proposed.
const VersionZones = kernel.VersionZones
