// Command protoc-gen-go-codecs is a protoc plugin that runs protoc-gen-go-vtproto for the messages
// on hot paths, and adds a UTF-8 check of their strings. For all messages, vtproto would generate
// 100,000 lines and add 4 MB to each binary.
package main

import (
	"fmt"
	"slices"

	_ "github.com/planetscale/vtprotobuf/features/marshal"
	_ "github.com/planetscale/vtprotobuf/features/size"
	_ "github.com/planetscale/vtprotobuf/features/unmarshal"
	"github.com/planetscale/vtprotobuf/generator"
	"google.golang.org/protobuf/compiler/protogen"
	"google.golang.org/protobuf/reflect/protoreflect"
)

// codecs selects the code that is generated for a proto package.
type codecs struct {
	// messages implicitly includes the messages that these contain.
	messages []protoreflect.Name
	features []string
}

var wanted = map[protoreflect.FullName]codecs{
	// fsm/internal/logentry/fast_path.go has the same list.
	"fanfold.fsm.v1": {
		messages: []protoreflect.Name{"SubmitJob", "CompleteTask", "CompleteItems", "FailTask", "ReleaseTask", "WriteJournal"},
		features: []string{"marshal", "size", "unmarshal", "unmarshal_unsafe", "utf8"},
	},
	// The messages that are sent for every job or task.
	"fanfold.v1": {
		messages: []protoreflect.Name{
			"SubmitJobsRequest", "SubmitJobsResponse", "AwaitJobsRequest", "AwaitJobsResponse", "WorkRequest", "WorkResponse",
		},
		features: []string{"marshal", "size", "unmarshal", "utf8"},
	},
}

func main() {
	protogen.Options{}.Run(func(plugin *protogen.Plugin) error {
		var want codecs
		for _, f := range plugin.Files {
			// All files to generate are in one package, because buf and .ci/tools/generate run the
			// plugin once per directory.
			if f.Generate {
				want = wanted[f.Desc.Package()]
			}
		}
		keep := map[protoreflect.FullName]bool{}
		for _, f := range plugin.Files {
			for _, m := range f.Messages {
				if slices.Contains(want.messages, m.Desc.Name()) {
					if err := include(keep, m, nil); err != nil {
						return err
					}
				}
			}
		}
		for _, f := range plugin.Files {
			f.Messages = slices.DeleteFunc(f.Messages, func(m *protogen.Message) bool { return !keep[m.Desc.FullName()] })
		}
		g, err := generator.NewGenerator(plugin, want.features, &generator.Config{
			Poolable: generator.NewObjectSet(), PoolableExclude: generator.NewObjectSet(),
		})
		if err != nil {
			return err
		}
		g.Generate()
		return nil
	})
}

// include adds m and the messages in its fields to keep; outer lists the messages that contain m.
// It rejects recursive messages: the generated codecs have no depth limit, so a message of a few MB
// could overflow a node's stack.
func include(keep map[protoreflect.FullName]bool, m *protogen.Message, outer []protoreflect.FullName) error {
	name := m.Desc.FullName()
	if slices.Contains(outer, name) {
		return fmt.Errorf("%s holds itself: leave what has it to the protobuf library", name)
	}
	keep[name] = true
	for _, f := range m.Fields {
		if f.Message != nil {
			if err := include(keep, f.Message, append(outer, name)); err != nil {
				return err
			}
		}
	}
	return nil
}
