package depends

import (
	"slices"

	"github.com/pgherd/pgherd/sql"
)

// typeUse says which of a type's code a statement may run. Each use includes those before it.
type typeUse int

const (
	held     typeUse = iota // Values are compared and written out.
	created                 // Values come from constants, parameters or casts, so a domain's constraints are checked.
	parsed                  // Values are read from text that only the execution sees.
	typeUses                // typeUses is the number of uses.
)

// These are the OIDs of built-in types.
const (
	textType         = 25
	jsonType         = 114
	timeWithZoneType = 1266
)

var (
	// plainTypes has the built-in types whose input, output and comparison depend only on settings.
	plainTypes = words(`bool bytea char name text bpchar varchar int2 int4 int8 float4 float8 numeric money oid
		bit varbit uuid json jsonb jsonpath xml interval inet cidr macaddr macaddr8 tsvector tsquery pg_lsn tid xid xid8
		point lseg line path box polygon circle int4range int8range numrange int4multirange int8multirange nummultirange
		unknown record void`)

	// dateTypes are like plainTypes, but their input functions accept words such as 'now'.
	dateTypes = words(`date time timetz timestamp timestamptz daterange tsrange tstzrange datemultirange tsmultirange tstzmultirange`)
)

// dataType is a row of sql.DependsTypes.
type dataType struct {
	name, kind  string
	parts       []uint32 // parts are the types of the elements or the fields, or a domain's base type.
	customOrder bool     // customOrder is set if a user has defined the default operator class.
	constraints string
	casts       []uint32 // casts has pairs of a target type and a function, which is 0 for a cast through text.
}

// checkTypes checks that types, and the types that they consist of, are harmless in the given use.
func (a *analysis) checkTypes(oids []uint32, use typeUse) error {
	unknown := slices.DeleteFunc(slices.Clone(oids), func(oid uint32) bool { return a.types[oid].name != "" })
	rows, err := a.lookUp(sql.DependsTypes, 7, unknown)
	if err != nil {
		return err
	}
	for _, r := range rows {
		a.types[r.oid(0)] = dataType{name: r[1], kind: r[2], parts: r.oids(3), customOrder: r.flag(4), constraints: r[5], casts: r.oids(6)}
	}
	var parts []uint32
	for _, oid := range oids {
		if a.typeUses[use][oid] {
			continue
		}
		a.typeUses[use].add(oid)
		if err := a.checkType(oid, use); err != nil {
			return err
		}
		parts = append(parts, a.types[oid].parts...)
	}
	if len(parts) == 0 {
		return nil
	}
	return a.checkTypes(parts, use)
}

func (a *analysis) checkType(oid uint32, use typeUse) error {
	t := a.types[oid]
	builtIn := oid < firstInitdbOID
	switch {
	case t.customOrder:
		return refuse("the statement uses the type %s, whose operator class is not built in", t.name)
	case t.kind == "d" && use >= created:
		constraints := newUses()
		if err := a.addTree(constraints, t.constraints); err != nil {
			return err
		}
		return a.check(constraints, false)
	case t.kind == "a", t.kind == "c", t.kind == "d", t.kind == "e", builtIn && plainTypes[t.name]:
		return nil
	case !builtIn:
		return refuse("the statement uses the type %s, whose functions are not built in", t.name)
	case !dateTypes[t.name]:
		return refuse("the statement uses the type %s, which pgherd does not cache", t.name)
	case use == parsed:
		return refuse("the statement converts text to the type %s, and the text may be 'now' or 'today'", t.name)
	case use == created && oid == timeWithZoneType:
		return refuse("the statement has a value of the type timetz, whose time zone offset may depend on the current date")
	}
	a.result.readsDates = a.result.readsDates || use == created
	return nil
}

// checkHiddenCasts checks the users' casts that the server may call although no tree shows them. Functions
// such as to_json and quote_literal cast their arguments to json or text, and the result of an SQL function
// is cast to its declared type.
func (a *analysis) checkHiddenCasts() error {
	for known := -1; known != len(a.types)+a.bodies; { // A cast's function may lead to more types.
		known = len(a.types) + a.bodies
		u := newUses()
		for _, t := range a.types {
			for i := 0; i+1 < len(t.casts); i += 2 {
				switch target, function := t.casts[i], t.casts[i+1]; {
				case target != textType && target != jsonType && (a.bodies == 0 || !a.typeUses[created][target]):
				case function == 0:
					u.types[parsed].add(target)
				default:
					u.functions.add(function)
				}
			}
		}
		if err := a.check(u, false); err != nil {
			return err
		}
	}
	return nil
}
