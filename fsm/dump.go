package fsm

import (
	"bytes"
	"fmt"
	"reflect"
	"strings"

	"github.com/fanfold/fanfold/fsm/internal/dispatch"
	"github.com/fanfold/fanfold/fsm/internal/job"
	"github.com/fanfold/fanfold/fsm/internal/kernel"
	"github.com/fanfold/fanfold/fsm/internal/meta"
	"github.com/fanfold/fanfold/fsm/internal/record"
	"github.com/fanfold/fanfold/fsm/internal/schedules"
	"github.com/fanfold/fanfold/fsm/internal/view"
	"github.com/fanfold/fanfold/fsm/internal/webhooks"
)

func dump(m *kernel.Machine) string {
	var b strings.Builder
	v := m.View()
	defer v.Close()
	fmt.Fprintf(&b, "index %d time %d\n", v.State.Index, v.State.NowMS)
	v.Disk.Scan([]byte{record.TagJob}, []byte{record.TagJob + 1}, func(k, _ []byte) bool {
		view.Of(v).DumpJob(&b, job.ReadJob(v.Disk, record.ParseJobKey(k)))
		return true
	})
	queues := view.Of(v).QueuesByID()
	v.Disk.Scan([]byte{record.TagRunnable}, []byte{record.TagRunnable + 1}, func(k, val []byte) bool {
		p := record.ParseRunnable(k)
		ref, _ := record.ParseRef(val)
		fmt.Fprintf(&b, "runnable %s prio %d since %d %s", queues[p.Queue].Name, p.Prio, meta.SeqTimeMS(p.Seq), view.RefText(ref))
		if p.Part != 0 {
			fmt.Fprintf(&b, " of %s", dispatch.DecodePartition(p.Part, v.Disk.Get(record.KeyPartition(p.Part))).Name)
		}
		b.WriteByte('\n')
		return true
	})
	for _, order := range []struct {
		tag  byte
		name string
	}{{record.TagTimer, "timer"}, {record.TagWall, "wall timer"}, {record.TagHeld, "held timer"}} {
		v.Disk.Scan([]byte{order.tag}, []byte{order.tag + 1}, func(k, _ []byte) bool {
			due, d, ref := record.ParseTimer(k)
			fmt.Fprintf(&b, "%s %d kind %d %s\n", order.name, due, d, view.RefText(ref))
			return true
		})
	}
	v.Disk.Scan([]byte{record.TagSession}, []byte{record.TagSession + 1}, func(k, val []byte) bool {
		s := dispatch.DecodeSession(record.BigEndian.Uint64(k[1:]), bytes.Clone(val))
		fmt.Fprintf(&b, "session %d %s draining %v\n", s.ID, s.Worker, s.Draining)
		view.Of(v).EachLease(s.ID, func(f record.Fence, l *dispatch.Lease) {
			fmt.Fprintf(&b, "  lease %s %s revoked %v\n", f, view.RefText(l.Ref), l.Revoked)
		})
		return true
	})
	v.Disk.Scan([]byte{record.TagQueue}, []byte{record.TagQueue + 1}, func(k, val []byte) bool {
		q := dispatch.DecodeQueue(record.BigEndian.Uint32(k[1:]), val)
		fmt.Fprintf(&b, "queue %s pending %d started %d\n", q.Name, q.Pending, q.Started)
		return true
	})
	webhooks.Of(v).DumpHooks(&b)
	v.DumpControls(&b, queues)
	schedules.Of(v).DumpSchedules(&b)
	b.WriteString("counters")
	for all, i := reflect.ValueOf(v.State.Counters), 0; i < all.NumField(); i++ {
		if n := all.Field(i).Uint(); n > 0 {
			fmt.Fprintf(&b, " %s:%d", all.Type().Field(i).Name, n)
		}
	}
	b.WriteByte('\n')
	return b.String()
}
