package api

import (
	"context"

	"github.com/fanfold/fanfold/cluster/internal/api/authz"
	"github.com/fanfold/fanfold/cluster/internal/api/convert"
	"github.com/fanfold/fanfold/engine"
	"github.com/fanfold/fanfold/fsm"
	"github.com/fanfold/fanfold/fsm/fsmpb"
	apiv1 "github.com/fanfold/fanfold/sdk/api/v1"
	"github.com/fanfold/fanfold/sdk/api/v1/apiv1connect"
	"github.com/fanfold/fanfold/sdk/api/wire"
)

var _ = declare("Upload", policy{roles: authz.Work, scope: authz.Namespace, queues: checkedByHandler})

// Upload takes a piece of a worker's value, and renews the worker's lease.
func (s *server) Upload(ctx context.Context, req *apiv1.UploadRequest) (*apiv1.UploadResponse, error) {
	return onLeader(ctx, s, req, apiv1connect.FanfoldClient.Upload, s.upload)
}

func (s *server) upload(
	ctx context.Context, eng *engine.Engine, q *apiv1.UploadRequest,
) (*apiv1.UploadResponse, error) {
	if err := checkPiece(q); err != nil {
		return nil, err
	}
	out, err := eng.OpenSender(ctx, s.resumableSession(ctx, eng, q.GetSession()))
	if err != nil {
		return nil, err
	}
	piece := engine.Piece{ID: [16]byte(q.GetId()), Size: int(q.GetSize()), Offset: int(q.GetOffset()), Data: q.GetData()}
	have, sum, err := out.Upload(ctx, piece)
	if err != nil {
		return nil, err
	}
	res := &apiv1.UploadResponse{Offset: uint64(have)}
	if have >= piece.Size {
		res.Blob = &apiv1.Blob{Id: q.GetId(), Size: uint64(have), Sha256: sum}
	}
	return res, nil
}

func checkPiece(q *apiv1.UploadRequest) error {
	size, length := q.GetSize(), uint64(len(q.GetData()))
	switch {
	case len(q.GetId()) != convert.BlobIDBytes:
		return convert.Invalid("id is %d bytes; it must be %d random bytes", len(q.GetId()), convert.BlobIDBytes)
	case size > wire.MaxValue:
		return convert.TooLarge("the value has %d bytes; the maximum is %d MiB: store it elsewhere and pass a reference",
			size, wire.MaxValue>>20)
	case length > wire.MaxPiece:
		return convert.TooLarge("the piece has %d bytes; the maximum is %d", length, wire.MaxPiece)
	case length == 0 || length > size || q.GetOffset() > size-length:
		return convert.Invalid("a piece of %d bytes at the offset %d is no part of a value of %d bytes",
			length, q.GetOffset(), size)
	}
	return nil
}

// markFinished passes on that handlers have returned.
func (w *workerConn) markFinished(ctx context.Context, all []*apiv1.Finished) error {
	var cmds []*fsmpb.MarkFinished
	for _, f := range all {
		task := &fsmpb.TaskRef{Job: f.GetTask().GetJob(), Step: f.GetTask().GetStep(), Shard: f.GetTask().GetShard()}
		fence := convert.ParseFence(f.GetFence()).Proto()
		cmds = append(cmds, &fsmpb.MarkFinished{Fence: fence, Task: task, Sequence: f.GetJournalWrite()})
	}
	return w.out.MarkFinished(ctx, cmds)
}

// errUploadLost answers a report or a journal write whose value only an earlier leader had.
var errUploadLost = convert.Refuse(fsm.CodeNotFound, "the leader no longer has the uploaded value: upload it again")

// inlineUpload replaces a reference to a small upload by its bytes, so that a value is stored in
// the same way however it has arrived. It reports false if the leader lacks them.
func (w *workerConn) inlineUpload(v *apiv1.Value) bool {
	blob := v.GetBlob()
	if len(blob.GetId()) != convert.BlobIDBytes || len(blob.GetSha256()) > 0 {
		return true
	}
	doc := w.out.TakeUpload([16]byte(blob.GetId()))
	if doc != nil {
		v.Inline = doc
		v.Blob = nil
	}
	return doc != nil
}

// inlineResults is inlineUpload for reports. It answers those whose results are lost, and returns
// the others.
func (w *workerConn) inlineResults(reports []*apiv1.Report) []*apiv1.Report {
	kept := reports[:0]
	var lost engine.Acks
	for _, r := range reports {
		if w.inlineUpload(r.GetResult()) {
			kept = append(kept, r)
			continue
		}
		lost.Fences = append(lost.Fences, convert.ParseFence(r.GetFence()))
		lost.Answers = append(lost.Answers, fsm.Answer{Refusal: errUploadLost})
	}
	w.out.Answer(lost)
	return kept
}

// inlineValues is inlineUpload for the values of a journal write.
func (w *workerConn) inlineValues(write *apiv1.JournalWrite) bool {
	hasAll := w.inlineUpload(write.GetNextInput())
	for _, r := range write.GetRecords() {
		hasAll = w.inlineUpload(r.GetValue()) && hasAll
	}
	return hasAll
}
