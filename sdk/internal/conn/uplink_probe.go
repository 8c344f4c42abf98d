package conn

import (
	"context"
	"crypto/rand"
	"math"
	"time"

	"google.golang.org/protobuf/encoding/protowire"

	apiv1 "github.com/fanfold/fanfold/sdk/api/v1"
)

// A probe tells a slow link from a route that loses large requests. It is a padded request that
// changes nothing. In a stall, only a late answer to a probe grants an allowance. During long
// tries, probes say how long a request needs: a try that waits much longer has been lost.
const (
	slowProbe    = 3 * time.Second // longer than the round trips of a new connection to a distant node
	probeTimeout = time.Minute
	probePause   = 5 * time.Second
	probeTick    = time.Second // at which a long try checks whether a probe is due
	lostAfter    = 2           // times what the try needs at the speed of a probe
)

// The first size passes a full link soon, and the last is below the usual body limit.
var probeSizes = [...]int{largeRequest, 128 << 10, 512 << 10}

// noteTry records that a try of about size bytes at base has just ended.
func (r *Router) noteTry(base string, size int, began time.Time, timedOut bool) {
	r.uplink.note(size, began, timedOut)
	if !timedOut {
		return
	}
	if stalledSize, isDue := r.uplink.beginStallProbes(); isDue {
		go r.probeStall(base, stalledSize)
	}
}

// probeStall sends ever larger probes, until one is late or as large as the stalled request.
func (r *Router) probeStall(base string, stalledSize int) {
	defer r.uplink.endStallProbes()
	for _, size := range probeSizes {
		size = min(size, stalledSize)
		took, err := r.probeUplink(base, size)
		if err != nil {
			return
		}
		if took >= slowProbe {
			r.uplink.grant(size, took)
			return
		}
		if size == stalledSize {
			return
		}
	}
}

// probeDuring probes the link until a long try of about size bytes ends, and ends the allowance if
// the try is lost. It does not wait for a probe's answer, because a probe can be lost with the try.
func (r *Router) probeDuring(try context.Context, base string, size int) {
	began := time.Now()
	needs := time.Duration(math.MaxInt64)
	for time.Since(began) < max(needs, TryTimeout) {
		select {
		case <-try.Done():
			return
		case <-time.After(probeTick):
		}
		if r.uplink.takeProbeTurn() {
			go r.probeUplink(base, largeRequest)
		}
		needs = min(needs, r.uplink.needsAtMost(size, began))
	}
	r.uplink.mu.Lock()
	defer r.uplink.mu.Unlock()
	r.uplink.endAllowance()
}

// probeUplink sends one probe, and returns its duration.
func (r *Router) probeUplink(base string, size int) (time.Duration, error) {
	ctx, cancel := context.WithTimeout(r.apart(r.life, base), probeTimeout)
	defer cancel()
	request := paddedStatusRequest(size)
	began := time.Now()
	err := r.cfg.SendProbe(ctx, base, request)
	if err == nil {
		r.uplink.noteProbe(began)
	}
	return time.Since(began), err
}

// paddedStatusRequest puts its padding in a field that no node knows.
func paddedStatusRequest(size int) *apiv1.ClusterStatusRequest {
	padding := make([]byte, size)
	rand.Read(padding) // a tunnel would compress zeros
	tag := protowire.AppendTag(nil, protowire.MaxValidNumber, protowire.BytesType)
	request := &apiv1.ClusterStatusRequest{Brief: true}
	request.ProtoReflect().SetUnknown(protowire.AppendBytes(tag, padding))
	return request
}

// beginStallProbes reports whether the caller must probe the link, and then call endStallProbes.
func (u *uplink) beginStallProbes() (stalledSize int, isDue bool) {
	u.mu.Lock()
	defer u.mu.Unlock()
	now := time.Now()
	if u.timeouts < slowAfterTimeouts || u.allowance > 0 || now.Before(u.nextProbe) {
		return 0, false
	}
	u.nextProbe = now.Add(probeTimeout)
	return u.stalledSize, true
}

func (u *uplink) endStallProbes() {
	u.mu.Lock()
	defer u.mu.Unlock()
	u.nextProbe = time.Now().Add(probePause)
}

// takeProbeTurn lets all long tries share one pace of probes. Slow probes must not pile up.
func (u *uplink) takeProbeTurn() bool {
	u.mu.Lock()
	defer u.mu.Unlock()
	if time.Since(u.probeSent) < u.probeTook+probePause {
		return false
	}
	u.probeSent = time.Now()
	return true
}

// grant starts the allowance after a probe of size bytes was answered late.
func (u *uplink) grant(size int, took time.Duration) {
	u.mu.Lock()
	defer u.mu.Unlock()
	if u.timeouts < slowAfterTimeouts {
		return // the stall is over, or a node was to blame
	}
	u.allowance = min(headroom*u.project(size, took), maxAllowance)
	u.slowUntil = time.Now().Add(allowanceLasts)
	if u.longTries == nil {
		u.longTries, u.abandon = context.WithCancel(context.Background())
	}
}

// noteProbe records that a probe has just been answered.
func (u *uplink) noteProbe(began time.Time) {
	u.mu.Lock()
	defer u.mu.Unlock()
	if began.Before(u.probeBegan) {
		return
	}
	u.probeBegan = began
	u.probeTook = time.Since(began)
}

// needsAtMost returns how long a try can take unless it is lost. Only a probe that began after the
// try can tell.
func (u *uplink) needsAtMost(size int, began time.Time) time.Duration {
	u.mu.Lock()
	defer u.mu.Unlock()
	if !u.probeBegan.After(began) {
		return math.MaxInt64
	}
	return u.probeBegan.Sub(began) + lostAfter*u.probeTook*time.Duration(size)/largeRequest
}
