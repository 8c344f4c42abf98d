// Package newertest (SDK plumbing) builds and sends requests from descriptors, for the tests that
// compare clients and nodes with the table of package newer.
package newertest

import (
	"cmp"
	"context"
	"reflect"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/reflect/protoregistry"

	apiv1 "github.com/fanfold/fanfold/sdk/api/v1"
	"github.com/fanfold/fanfold/sdk/api/v1/apiv1connect"
)

// Methods returns the calls of the API.
func Methods() (all []protoreflect.MethodDescriptor) {
	service, err := protoregistry.GlobalFiles.FindDescriptorByName(apiv1connect.FanfoldName)
	if err != nil {
		panic(err)
	}
	methods := service.(protoreflect.ServiceDescriptor).Methods()
	for i := range methods.Len() {
		all = append(all, methods.Get(i))
	}
	return all
}

// Call makes a call whose request has only the field at path, set as by [Set]. The method must not
// stream its requests.
func Call(
	ctx context.Context, client any, method protoreflect.MethodDescriptor,
	path []protoreflect.FieldDescriptor, value string,
) error {
	call := reflect.ValueOf(client).MethodByName(string(method.Name()))
	request := reflect.New(call.Type().In(1).Elem())
	msg := request.Elem().FieldByName("Msg")
	msg.Set(reflect.New(msg.Type().Elem()))
	Set(msg.Interface().(proto.Message), path, value)
	if retry, ok := msg.Interface().(*apiv1.RetryJobRequest); ok && retry.Resend {
		retry.From = "step" // resend alone is invalid
	}
	err, _ := call.Call([]reflect.Value{reflect.ValueOf(ctx), request})[1].Interface().(error)
	return err
}

// Set gives the field at path a value that is not zero: the given one for a string or an enum, if
// there is one. It creates the messages on the way.
func Set(msg proto.Message, path []protoreflect.FieldDescriptor, value string) {
	m := Parent(msg, path)
	switch field := path[len(path)-1]; {
	case field.IsMap():
		entries := m.Mutable(field).Map()
		entries.Set(protoreflect.ValueOfString("key").MapKey(), sample(field.MapValue(), entries.NewValue(), value))
	case field.IsList():
		list := m.Mutable(field).List()
		list.Append(sample(field, list.NewElement(), value))
	default:
		m.Set(field, sample(field, m.NewField(field), value))
	}
}

// Parent returns the message that contains the field at path, and creates it if necessary. Of a
// list, it takes the first element.
func Parent(msg proto.Message, path []protoreflect.FieldDescriptor) protoreflect.Message {
	m := msg.ProtoReflect()
	for _, field := range path[:len(path)-1] {
		v := m.Mutable(field)
		if field.IsList() {
			if v.List().Len() == 0 {
				v.List().AppendMutable()
			}
			v = v.List().Get(0)
		}
		m = v.Message()
	}
	return m
}

func sample(field protoreflect.FieldDescriptor, zero protoreflect.Value, value string) protoreflect.Value {
	text := cmp.Or(value, "01ARZ3NDEKTSV4RRFFQ69G5FAV") // valid as a name and as an ID
	switch field.Kind() {
	case protoreflect.MessageKind:
		return zero
	case protoreflect.BoolKind:
		return protoreflect.ValueOfBool(true)
	case protoreflect.StringKind:
		return protoreflect.ValueOfString(text)
	case protoreflect.BytesKind:
		return protoreflect.ValueOfBytes([]byte(text))
	case protoreflect.EnumKind:
		if named := field.Enum().Values().ByName(protoreflect.Name(value)); named != nil {
			return protoreflect.ValueOfEnum(named.Number())
		}
	}
	return protoreflect.ValueOf(reflect.ValueOf(1).Convert(reflect.TypeOf(zero.Interface())).Interface())
}
