package cluster

import (
	"bytes"
	"encoding/base64"
	"go/ast"
	"go/parser"
	"go/token"
	"go/types"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"

	apiv1 "github.com/fanfold/fanfold/sdk/api/v1"
)

// route is one request of the access test.
type route struct {
	path    string
	body    string // "" for a GET
	kind    string // the content type, if it is not JSON
	public  bool   // it needs no token
	local   bool   // the called node answers it from its own state
	relayed bool   // the called node is asked to pass it on to the leader
}

func (r route) String() string {
	if r.relayed {
		return r.path + " (relayed)"
	}
	return r.path
}

const (
	rpcPath    = "/fanfold.v1.Fanfold/"
	streamKind = "application/connect+json"
	someID     = "01ARZ3NDEKTSV4RRFFQ69G5FAV"
)

var briefStatus = route{path: rpcPath + "ClusterStatus", body: `{"brief":true}`, local: true}

// handlers has a row for each place where the node's source registers a handler, by the source text
// of its pattern. The requests are valid enough to pass every check that precedes authorization.
func handlers(pages []string) map[string][]route {
	var pageRoutes []route
	for _, name := range pages {
		pageRoutes = append(pageRoutes, route{path: "/ui/" + name, local: true})
	}
	report := `{"session":"1","reports":[{"lease":"` + strings.Repeat("A", 54) + `","result":1}]}`
	upload := "/v1/worker/upload?session=1&size=1&id=" + strings.Repeat("0", 32)
	return map[string][]route{
		`path`:                          rpcRoutes(),
		`httpapi.Path`:                  {{path: "/v1/nothing", local: true}},
		`"POST /v1/jobs"`:               {{path: "/v1/jobs", body: `{"task":"t"}`}},
		`"GET /v1/jobs/{id}/result"`:    {{path: "/v1/jobs/" + someID + "/result"}},
		`"POST /v1/requests"`:           {{path: "/v1/requests", body: `{"job":"` + someID + `","name":"n"}`}},
		`"GET /v1/requests/{id}/reply"`: {{path: "/v1/requests/" + someID + "/reply"}},
		`"POST /v1/worker/poll"`:        {{path: "/v1/worker/poll", body: `{"tasks":["other"]}`}},
		`"POST /v1/worker/heartbeat"`:   {{path: "/v1/worker/heartbeat", body: `{"session":"1"}`}},
		`"POST /v1/worker/report"`:      {{path: "/v1/worker/report", body: report}},
		`"POST /v1/worker/upload"`:      {{path: upload, body: "1", kind: "application/octet-stream"}},
		`"GET /backup"`:                 {{path: "/backup"}, {path: "/backup", relayed: true}},
		`"GET /backup/changes"`:         {{path: "/backup/changes?after=0"}},
		`"GET /metrics"`:                {{path: "/metrics", local: true}, {path: "/metrics", relayed: true}},
		`"GET /debug/pprof/{name...}"`: {
			{path: "/debug/pprof/none", local: true}, {path: "/debug/pprof/none", relayed: true},
		},
		`cfg.PagesPath`:            {{path: "/ui/no/such/page", local: true}},
		`"GET " + Path + "{$}"`:    {{path: "/ui/", local: true}},
		`"GET " + Path + "{page}"`: append(pageRoutes, route{path: "/ui/jobs?live", local: true}),
		`"POST " + Path + "do"`: {{
			path: "/ui/do", kind: "application/x-www-form-urlencoded", body: "do=queue.resume&name=default&token=form",
		}},

		`"GET " + Path + "assets/"`:             {{path: "/ui/assets/style.css", public: true}},
		`"GET /{$}"`:                            {{path: "/", public: true}},
		`"GET /livez"`:                          {{path: "/livez", public: true}},
		`"GET /readyz"`:                         {{path: "/readyz", public: true}},
		`"GET /openapi.json"`:                   {{path: "/openapi.json", public: true}},
		`"POST /hooks/{namespace}/{source...}"`: {{path: "/hooks/default/none", body: "{}", public: true}},
		`"POST /hooks/{$}"`:                     {{path: "/hooks/", body: "{}", public: true}},
		`wire.AnswerPath + "{link}"`:            {{path: "/answer/none", public: true}},
		`grpchealth.NewHandler(readiness{…}, limit)`: {
			{path: "/grpc.health.v1.Health/Check", body: "{}", public: true},
		},
		`grpcreflect.NewHandlerV1(reflector, limit)`: {{
			path: "/grpc.reflection.v1.ServerReflection/ServerReflectionInfo", kind: streamKind, body: "{}", public: true,
		}},
		`grpcreflect.NewHandlerV1Alpha(reflector, limit)`: {{
			path: "/grpc.reflection.v1alpha.ServerReflection/ServerReflectionInfo", kind: streamKind, body: "{}",
			public: true,
		}},
	}
}

// rpcRoutes returns every RPC of the service, direct and relayed.
func rpcRoutes() (all []route) {
	jobs := `{"jobs":[{"graph":"` + base64.StdEncoding.EncodeToString(oneStep) + `"}]}`
	bodies := map[string]string{
		"SubmitJobs":         jobs,
		"SubmitStream":       jobs,
		"Work":               `{"hello":{}}`,
		"TransferLeadership": `{"to":"nobody"}`,
		"SetNamespace":       `{"name":"elsewhere"}`,
		"DeleteNamespace":    `{"name":"elsewhere"}`,
		"PurgeReplies":       `{"namespace":"elsewhere"}`,
	}
	methods := apiv1.File_v1_fanfold_proto.Services().ByName("Fanfold").Methods()
	for i := range methods.Len() {
		method := methods.Get(i)
		name := string(method.Name())
		r := route{path: rpcPath + name, body: "{}"}
		r.local = slices.Contains([]string{"ClusterStatus", "NodeHash", "ExplainTask", "GetHistory", "ListProblems"}, name)
		if body, ok := bodies[name]; ok {
			r.body = body
		}
		if method.IsStreamingClient() || method.IsStreamingServer() {
			r.kind = streamKind
		}
		all = append(all, r, route{path: r.path, body: r.body, kind: r.kind, relayed: true})
	}
	stale := route{path: rpcPath + "ListJobs", body: `{"consistency":"CONSISTENCY_STALE"}`, local: true}
	return append(all, stale, briefStatus)
}

// allRoutes returns the requests of all rows. It fails if a handler has no row, or a row no handler.
func allRoutes(t *testing.T) (all []route) {
	t.Helper()
	patterns, pages := registeredInSource(t)
	rows := handlers(pages)
	for _, pattern := range patterns {
		if len(rows[pattern]) == 0 {
			t.Errorf("the handler of %s needs a row in the access test", pattern)
		}
		all = append(all, rows[pattern]...)
		delete(rows, pattern)
	}
	if len(rows) > 0 || len(pages) == 0 {
		t.Errorf("found %d pages, and no handler for the rows %v", len(pages), rows)
	}
	return all
}

// registeredInSource returns the first argument of each call of Handle and HandleFunc below this
// directory, and the names of the dashboard's pages. A ServeMux cannot list its patterns.
func registeredInSource(t *testing.T) (patterns, pages []string) {
	t.Helper()
	inspect := func(n ast.Node) bool {
		switch n := n.(type) {
		case *ast.CallExpr:
			name := types.ExprString(n.Fun)
			if strings.HasSuffix(name, ".Handle") || strings.HasSuffix(name, ".HandleFunc") {
				patterns = append(patterns, types.ExprString(n.Args[0]))
			}
		case *ast.CompositeLit:
			if n.Type != nil && types.ExprString(n.Type) == "map[string]page" {
				for _, entry := range n.Elts {
					name, _ := strconv.Unquote(types.ExprString(entry.(*ast.KeyValueExpr).Key))
					pages = append(pages, name)
				}
			}
		}
		return true
	}
	err := filepath.WalkDir(".", func(path string, _ fs.DirEntry, err error) error {
		if err != nil || !strings.HasSuffix(path, ".go") || strings.HasSuffix(path, "_test.go") {
			return err
		}
		source, err := os.ReadFile(path)
		if err != nil || !bytes.Contains(source, []byte(`"net/http"`)) {
			return err
		}
		file, err := parser.ParseFile(token.NewFileSet(), path, source, parser.SkipObjectResolution)
		if err == nil {
			ast.Inspect(file, inspect)
		}
		return err
	})
	if err != nil {
		t.Fatal(err)
	}
	slices.Sort(patterns)
	return patterns, pages
}
