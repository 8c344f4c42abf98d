package api

import (
	"context"
	"errors"
	"net/http"
	"strings"

	"connectrpc.com/connect"
	"connectrpc.com/grpchealth"
	"connectrpc.com/grpcreflect"

	"github.com/fanfold/fanfold/sdk/api/v1/apiv1connect"
)

// addGRPCServices adds the standard health and reflection services.
func (s *server) addGRPCServices(mux *http.ServeMux) {
	limit := connect.WithReadMaxBytes(64 << 10)
	mux.Handle(grpchealth.NewHandler(readiness{s}, limit))
	reflector := grpcreflect.NewStaticReflector(apiv1connect.FanfoldName, grpchealth.HealthV1ServiceName)
	mux.Handle(grpcreflect.NewHandlerV1(reflector, limit))
	mux.Handle(grpcreflect.NewHandlerV1Alpha(reflector, limit))
}

func isHealthCheck(path string) bool {
	return strings.HasPrefix(path, "/"+grpchealth.HealthV1ServiceName+"/")
}

func isReflection(path string) bool { return strings.HasPrefix(path, "/grpc.reflection.") }

// readiness answers gRPC health checks as /readyz does.
type readiness struct{ s *server }

func (r readiness) Check(_ context.Context, q *grpchealth.CheckRequest) (*grpchealth.CheckResponse, error) {
	if q.Service != "" && q.Service != apiv1connect.FanfoldName {
		return nil, connect.NewError(connect.CodeNotFound, errors.New("unknown service"))
	}
	if r.s.unready() != "" {
		return &grpchealth.CheckResponse{Status: grpchealth.StatusNotServing}, nil
	}
	return &grpchealth.CheckResponse{Status: grpchealth.StatusServing}, nil
}
