package conn

import (
	"context"
	"crypto/rand"
	"time"

	"google.golang.org/protobuf/encoding/protowire"

	apiv1 "github.com/fanfold/fanfold/sdk/api/v1"
)

// A probe tells a slow link from a route that loses large requests. It is a padded request that
// changes nothing, and it waits for its answer while the results keep their short tries. Only a
// late answer shows a slow link.
const (
	slowProbe    = time.Second // longer than the round trips to a distant node
	probeTimeout = time.Minute
	probePause   = 10 * time.Second
)

// The first size passes a full link soon, and the second is that of a chunk.
var probeSizes = [...]int{largeRequest, 256 << 10}

// noteTry records that a try of about size bytes at base has just ended.
func (r *Router) noteTry(base string, size int, began time.Time, timedOut bool) {
	r.uplink.note(size, began, timedOut)
	if timedOut && r.uplink.beginProbe() {
		go r.probeUplink(base)
	}
}

func (r *Router) probeUplink(base string) {
	defer r.uplink.endProbe()
	ctx, cancel := context.WithTimeout(r.life, probeTimeout)
	defer cancel()
	for _, size := range probeSizes {
		request := paddedStatusRequest(size)
		began := time.Now()
		if err := r.cfg.SendProbe(ctx, base, request); err != nil {
			return
		}
		if took := time.Since(began); took >= slowProbe {
			r.uplink.grant(size, took)
			return
		}
	}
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

// beginProbe reports whether the caller must probe the link, and then call endProbe.
func (u *uplink) beginProbe() bool {
	u.mu.Lock()
	defer u.mu.Unlock()
	now := time.Now()
	if u.timeouts < slowAfterTimeouts || u.allowance > 0 || now.Before(u.nextProbe) {
		return false
	}
	u.nextProbe = now.Add(probeTimeout)
	return true
}

func (u *uplink) endProbe() {
	u.mu.Lock()
	defer u.mu.Unlock()
	u.nextProbe = time.Now().Add(probePause)
}

// grant starts the allowance after a probe of size bytes was answered late.
func (u *uplink) grant(size int, took time.Duration) {
	u.mu.Lock()
	defer u.mu.Unlock()
	if u.timeouts < slowAfterTimeouts {
		return // the stall is over, or a node was to blame
	}
	u.allowance = min(max(headroom*u.project(size, took), slowAfter), maxAllowance)
	u.slowUntil = time.Now().Add(allowanceLasts)
	if u.longTries == nil {
		u.longTries, u.abandon = context.WithCancel(context.Background())
	}
}
