package sql

import _ "embed"

// CatalogSources has the sources of functions ($1, an array of oids as text): oid int8,
// language text, source text, which for C is the library.
//
//go:embed catalog_sources.sql
var CatalogSources string

// CatalogExpressions lists expressions that leave something in a session by themselves ($1, the
// oids of views' rules as text): class and oid int8 of what has them, their text.
//
//go:embed catalog_expressions.sql
var CatalogExpressions string

// CatalogUsers lists the relations that use functions ($1, an array of oids as text) or
// expressions ($2, $3 and $4: their classes, their oids, and numbers to tell them by): schema
// and name text, the function's oid or the expression's number int8, reading bool (a SELECT
// calls it).
//
//go:embed catalog_users.sql
var CatalogUsers string

// CatalogParts lists what views are made of ($1, an array of the oids of their rules as
// text): the rule's oid int8, then text: call, relation or lock, and schema and name of the part.
//
//go:embed catalog_parts.sql
var CatalogParts string

// CatalogKeys lists the columns of unique keys: the table's name text, and theirs, an array of text.
//
//go:embed catalog_keys.sql
var CatalogKeys string

// CatalogAudited gives one boolean: whether the texts of statements may be kept for the values in them.
//
//go:embed catalog_audited.sql
var CatalogAudited string

// CatalogNames lists the names of all relations: name text, plain bool, rules bool.
//
//go:embed catalog_names.sql
var CatalogNames string

// CatalogDependencies lists which objects use which others. The four text columns are the kind and
// name of the user and the kind and name of the object that it uses.
//
//go:embed catalog_dependencies.sql
var CatalogDependencies string

// CatalogSequences returns one boolean: whether a sequence caches values and no stored code calls
// currval or lastval.
//
//go:embed catalog_sequences.sql
var CatalogSequences string
