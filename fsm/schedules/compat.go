package schedules

import "github.com/fanfold/fanfold/fsm/kernel"

// Countries change their time zone rules, often at a few weeks' notice. So the cluster stores the
// rules of each zone in use as a separate record, and a leader with a newer tz database replaces
// them by a command. Each schedule has its own copy, and a timer updates the copies one by one
// within the entry's budget. Until then a schedule follows its old rules, so every run is computed
// from one consistent set of rules.

// VersionZones is the cluster version from which SetZones and SetSchedule.zone_release may be
// proposed.
const VersionZones = kernel.VersionZones
