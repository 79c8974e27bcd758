package routing

import (
	"regexp"
	"slices"
	"sync"

	"github.com/pgherd/pgherd/sqlparse"
)

// Classifier refines what the SQL alone says about a statement, using the configured lists and the
// database's Catalog. It is safe for concurrent use. A nil Classifier has no lists.
type Classifier struct {
	Lists

	mu      sync.RWMutex // mu guards matches.
	matches map[Name]listMatch
}

// Lists holds the parameters of a Classifier, which follow Pgpool-II's; see config.Patterns.
type Lists struct {
	ReadOnly []*regexp.Regexp // read_only_function_list: functions that only read
	Write    []*regexp.Regexp // write_function_list: functions that write; takes precedence over ReadOnly
	Primary  []*regexp.Regexp // primary_routing_query_pattern_list: queries that must run on the primary

	// NoComments is set if allow_sql_comments is off. A query that starts with a comment then runs on
	// the primary.
	NoComments bool
}

// listMatch says which function list, if any, matches a function.
type listMatch uint8

const (
	listedNowhere listMatch = iota
	listedReading
	listedWriting
)

// maxCachedMatches limits how many function names have their listMatch cached.
const maxCachedMatches = 10000

// NewClassifier returns a Classifier that uses the given lists.
func NewClassifier(l Lists) *Classifier { return &Classifier{Lists: l, matches: map[Name]listMatch{}} }

func match(patterns []*regexp.Regexp, text string) bool {
	return slices.ContainsFunc(patterns, func(p *regexp.Regexp) bool { return p.MatchString(text) })
}

// ApplyQueryRules applies primary_routing_query_pattern_list and allow_sql_comments to the facts f of a
// query. Both depend on the exact SQL, including its constants, so it must be called for every query.
// With patterns configured, that takes a few microseconds.
func (cl *Classifier) ApplyQueryRules(f *sqlparse.Facts, sql []byte) *sqlparse.Facts {
	if cl == nil {
		return f
	}
	if cl.NoComments && (f.Hint.Kind == sqlparse.HintNone || f.Hint.Kind == sqlparse.HintInvalid) && sqlparse.StartsWithComment(sql) {
		return f.OnPrimary()
	}
	for _, p := range cl.Primary {
		if p.Match(sql) {
			return f.OnPrimary()
		}
	}
	return f
}

// Classify applies the function lists and the database's catalog to the facts of a statement. A
// statement whose result describes its node goes to the primary, unless standby says that the client
// has asked for a standby. Classify does not allocate for a statement that it has seen before.
func (cl *Classifier) Classify(f *sqlparse.Facts, c *Catalog, standby bool) *sqlparse.Facts {
	if standby {
		f = f.OnAnyNode()
	}
	if f.Traits.Has(sqlparse.PrimaryOnly) || (f.Traits.Has(sqlparse.Writes) && !f.Traits.Has(sqlparse.CatalogDecides)) {
		return f
	}
	c = c.For(f)
	for i := range f.Functions {
		if !cl.isReadOnlyCall(&f.Functions[i], c) {
			return f.AsWrite()
		}
	}
	for i := range f.Tables {
		if c.onPrimary(f.Tables[i].Schema, f.Tables[i].Name) {
			return f.OnPrimary()
		}
	}
	if r := cl.reach(f, c); r.Has(reachPrimary) || (r.Has(reachNode) && !standby) {
		return f.AsRead().OnPrimary()
	}
	return f.AsRead()
}

// reach is Catalog.Reach, except that a function in read_only_function_list may run on a standby.
func (cl *Classifier) reach(f *sqlparse.Facts, c *Catalog) Reach {
	all := c.reachBesideFunctions(f)
	for i := range f.Functions {
		r := c.functionReach(&f.Functions[i])
		if r.Has(reachPrimary) && cl.cachedMatch(Name{f.Functions[i].Schema, f.Functions[i].Name}) == listedReading {
			r &^= reachPrimary
		}
		all |= r
	}
	return all
}

// isReadOnlyCall reports whether a function call only reads. The lists take precedence over the
// catalog.
func (cl *Classifier) isReadOnlyCall(f *sqlparse.Function, c *Catalog) bool {
	n := Name{f.Schema, f.Name}
	switch cl.cachedMatch(n) {
	case listedReading:
		return true
	case listedWriting:
		return false
	}
	if f.BuiltIn { // If the built-in function wrote, the facts would already say so.
		return !c.isShadowed(n)
	}
	return c.isReadOnlyFunction(n, false)
}

// cachedMatch returns which list matches a function, by its name as written in the statement.
func (cl *Classifier) cachedMatch(n Name) listMatch {
	if cl == nil || len(cl.ReadOnly)+len(cl.Write) == 0 {
		return listedNowhere
	}
	cl.mu.RLock()
	l, ok := cl.matches[n]
	cl.mu.RUnlock()
	if ok {
		return l
	}
	l = cl.matchLists(n)
	cl.mu.Lock()
	defer cl.mu.Unlock()
	if len(cl.matches) < maxCachedMatches {
		cl.matches[n] = l
	}
	return l
}

// matchLists matches a function against the lists. write_function_list also matches the name without
// its schema.
func (cl *Classifier) matchLists(n Name) listMatch {
	name := n.Name
	if n.Schema != "" {
		name = n.Schema + "." + n.Name
	}
	switch {
	case match(cl.Write, name) || match(cl.Write, n.Name):
		return listedWriting
	case match(cl.ReadOnly, name):
		return listedReading
	}
	return listedNowhere
}
