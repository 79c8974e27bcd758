package config

import (
	"net"
	"reflect"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"gopkg.in/yaml.v3"
)

// decodeList decodes a YAML list, or a single value that stands for one.
func (d decoder) decodeList(n *yaml.Node, v reflect.Value, key string) {
	items := n.Content
	switch {
	case isNull(n):
		return
	case n.Kind == yaml.ScalarNode:
		items = splitValue(n, d.expandEnv(n, v, key), key)
		if d.hasError(key) {
			return
		}
		d.lookupEnv = nil // The values of variables are not expanded again.
	case n.Kind == yaml.MappingNode && isSection(v.Type().Elem()):
		items = []*yaml.Node{n}
	case n.Kind != yaml.SequenceNode:
		d.failAt(n.Line, key, "expected a list, found %s", kindName(n))
		return
	}
	v.Set(reflect.MakeSlice(v.Type(), len(items), len(items)))
	for i, item := range items {
		d.decodeItem(item, v.Index(i), key, key+"["+strconv.Itoa(i)+"]")
	}
}

// decodeItem decodes the item n, which was found at key in the given list.
func (d decoder) decodeItem(n *yaml.Node, v reflect.Value, list, key string) {
	d.lines[key] = n.Line
	applyDefaults(v)
	switch isText := n.Kind == yaml.ScalarNode && !isNull(n) && !usesReferences(n); {
	case isText && forbidsCommas(list) && regexp.MustCompile(`\S\s*,\s*\S`).MatchString(n.Value):
		d.failAt(n.Line, key, "%q is a single value that contains a comma; quote each value separately: [%s]", n.Value, quoteEach(n.Value))
	case isText && v.Type() == reflect.TypeFor[Node]():
		d.decodeNodeAddress(n, v, key)
	default:
		d.decodeValue(n, v, key)
	}
}

// splitValue returns the items of a list that is written as the single value n, whose text is given. As in
// the files of PostgreSQL and PgBouncer, commas separate the items. This form also lets a container pass
// a whole list in one environment variable.
func splitValue(n *yaml.Node, text, list string) (items []*yaml.Node) {
	pattern := `(?:\{\d*,\d*\}|[^,])+` // The comma in a regular expression such as a{1,2} separates nothing.
	switch list[strings.LastIndex(list, ".")+1:] {
	case "nodes":
		pattern = `[^,\s]+`
	case "options", "tablespace_mapping", "primary_routing_query_pattern_list": // Their items may contain commas.
		pattern = `(?s).+`
	}
	for _, part := range regexp.MustCompile(pattern).FindAllString(text, -1) {
		part = strings.TrimSpace(part)
		if part != "" {
			item := impliedScalar(part, n.Line)
			item.Style = n.Style
			items = append(items, item)
		}
	}
	return items
}

// forbidsCommas reports whether list is the key of a list whose items never contain a comma.
func forbidsCommas(list string) bool {
	switch list {
	case "listen", "nodes", "peers", "console.admin_users", "console.stats_users", "tls.client.ciphers", "tls.server.ciphers":
		return true
	}
	return false
}

func quoteEach(text string) string {
	values := strings.Split(text, ",")
	for i, value := range values {
		values[i] = strconv.Quote(strings.TrimSpace(value))
	}
	return strings.Join(values, ", ")
}

// decodeNodeAddress decodes a node that is written as its address, such as db2, db2:5433 or [::1]:5432.
func (d decoder) decodeNodeAddress(n *yaml.Node, v reflect.Value, key string) {
	address := strings.TrimSpace(d.expandEnv(n, v, key))
	if d.hasError(key) {
		return
	}
	if !strings.HasPrefix(address, "/") && strings.ContainsAny(address, "/@=, \t\n") {
		// The value is not shown, because a connection string may contain a password.
		d.failAt(n.Line, key, "expected an address such as db1 or db1:5432, or keys and values such as {host: db1}")
		return
	}
	words := []string{"host", strings.Trim(address, "[]")}
	if host, port, err := net.SplitHostPort(address); err == nil {
		words = []string{"host", host, "port", port}
	}
	node := &yaml.Node{Kind: yaml.MappingNode, Line: n.Line}
	for _, word := range words {
		node.Content = append(node.Content, impliedScalar(word, n.Line))
	}
	decoder{report: d.report}.decodeValue(node, v, key)
}

// isSingleNode reports whether the value of the key nodes is one node without the dash of a list.
func isSingleNode(mapping *yaml.Node) bool {
	for pair := range slices.Chunk(mapping.Content, 2) {
		if pair[0].Value == "host" {
			return true
		}
	}
	return false
}
