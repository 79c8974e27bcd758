package sqlparse

import (
	"slices"
	"testing"

	pg "github.com/pganalyze/pg_query_go/v5"
	"google.golang.org/protobuf/reflect/protoreflect"
)

// TestChildrenComeInOrder fills every kind of node. Facts.AwaitsLockers relies on the order of the tables.
func TestChildrenComeInOrder(t *testing.T) {
	node := new(pg.Node).ProtoReflect()
	kinds := node.Descriptor().Fields()
	for i := range kinds.Len() {
		m := node.NewField(kinds.Get(i)).Message()
		var want, got []protoreflect.Name
		for j := range m.Descriptor().Fields().Len() {
			field := m.Descriptor().Fields().Get(j)
			if field.Message() == nil || field.ContainingOneof() != nil {
				continue
			}
			if value := m.Mutable(field); field.IsList() {
				value.List().AppendMutable()
			}
			want = append(want, field.Name())
		}
		eachChild(m, func(field protoreflect.Name, _ protoreflect.Message) { got = append(got, field) })
		if !slices.Equal(got, want) {
			t.Errorf("%s: got %v, want %v", m.Descriptor().Name(), got, want)
		}
	}
}
