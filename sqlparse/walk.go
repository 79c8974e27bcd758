package sqlparse

import (
	"sync"

	pg "github.com/pganalyze/pg_query_go/v5"
	"google.golang.org/protobuf/reflect/protoreflect"
)

// eachMessage calls f with m and then with all its descendants. Any node type can contain any other, so
// it uses reflection to be sure of covering every branch.
func eachMessage(m protoreflect.Message, f func(part any)) {
	f(m.Interface())
	eachChild(m, func(_ protoreflect.Name, child protoreflect.Message) { eachMessage(child, f) })
}

// eachChild calls f with each direct child of m and the name of its field, in the order of their declaration. The order
// of Range differs on purpose from one build to the next, and would change which table comes first.
func eachChild(m protoreflect.Message, f func(field protoreflect.Name, child protoreflect.Message)) {
	if _, isNode := m.Interface().(*pg.Node); isNode { // It has one of more than 200 fields.
		if field := m.WhichOneof(m.Descriptor().Oneofs().Get(0)); field != nil {
			f(field.Name(), m.Get(field).Message())
		}
		return
	}
	for _, field := range childFields()[m.Descriptor()] {
		switch {
		case !m.Has(field):
		case field.IsList():
			list := m.Get(field).List()
			for i := range list.Len() {
				f(field.Name(), list.Get(i).Message())
			}
		default:
			f(field.Name(), m.Get(field).Message())
		}
	}
}

// childFields has the fields that can hold a child, for each type in a parse tree.
var childFields = sync.OnceValue(func() map[protoreflect.MessageDescriptor][]protoreflect.FieldDescriptor {
	all := map[protoreflect.MessageDescriptor][]protoreflect.FieldDescriptor{}
	types := pg.File_pg_query_proto.Messages()
	for i := range types.Len() {
		fields := types.Get(i).Fields()
		for j := range fields.Len() {
			if field := fields.Get(j); field.Message() != nil {
				all[types.Get(i)] = append(all[types.Get(i)], field)
			}
		}
	}
	return all
})
