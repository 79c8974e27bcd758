package sql

// These statements find out what a SELECT depends on. They run on a pooled connection with a session's
// role and settings, in one transaction that is rolled back. The queries run after DependsCatalog, so
// their names resolve in pg_catalog. A parameter $1 is an array.
const (
	// DependsBegin opens the transaction. The session's settings and DependsLimits follow it.
	DependsBegin = "BEGIN ISOLATION LEVEL READ COMMITTED, READ ONLY; SET LOCAL statement_timeout = '5s';"

	// DependsLimits overrides the session's settings that would disturb the analysis, and sets the
	// savepoint to which DependsCatalog and DependsPrintTrees return.
	DependsLimits = `SET LOCAL statement_timeout = '5s'; SET LOCAL lock_timeout = '100ms';
SET LOCAL idle_in_transaction_session_timeout = '30s'; SET LOCAL jit = off; SET LOCAL client_min_messages = error;
SET LOCAL debug_print_parse = off; SET LOCAL debug_print_rewritten = off; SET LOCAL debug_print_plan = off;
SET LOCAL debug_pretty_print = off; SET LOCAL transform_null_equals = off; SAVEPOINT pgherd;`

	// DependsSchemas returns the schemas of the session's search_path that it may use.
	DependsSchemas = "SELECT pg_catalog.current_schemas(false);"

	// DependsCatalog prepares the transaction for the queries below, and releases the locks of a Parse.
	DependsCatalog = "ROLLBACK TO pgherd; SET LOCAL search_path = pg_catalog, pg_temp"

	// DependsPrintTrees restores the session's search_path, and makes the server answer a Parse with a
	// notice that has the statement's tree. The server writes that notice to its log too.
	DependsPrintTrees = "ROLLBACK TO pgherd; SET LOCAL client_min_messages = log; SET LOCAL debug_print_parse = on"

	// DependsDatabase returns:
	//
	//	the database's OID, whether the node is a standby, and whether text is converted between encodings
	//	the name of an installed extension that changes what the planner reads or returns for an ordinary table
	//	the files of the rewritten catalogs, except for statistics and large objects, separated by spaces
	//	whether a backslash may be an escape in any string, or a part of another character
	DependsDatabase = `SELECT oid, pg_is_in_recovery(),
       getdatabaseencoding() <> pg_client_encoding() AND pg_client_encoding() <> 'SQL_ASCII',
       (SELECT min(extname::text) FROM pg_extension
         WHERE extname IN ('citus', 'timescaledb', 'pg_pathman', 'pg_duckdb', 'pg_mooncake', 'anon')),
       (SELECT string_agg(pg_relation_filenode(oid)::text, ' ') FROM pg_class
         WHERE oid < 16384 AND relkind = 'r' AND NOT relisshared AND pg_relation_filenode(oid) >= 16384
           AND oid NOT IN (2619, 3429, 2613, 2995)),
       NOT current_setting('standard_conforming_strings')::bool
         OR pg_client_encoding() IN ('SJIS', 'SHIFT_JIS_2004', 'BIG5', 'GBK', 'UHC', 'GB18030', 'JOHAB')
  FROM pg_database WHERE datname = current_database()`

	// DependsDefinitions returns a digest of all that decides the tree of a statement, besides its text. $1
	// has the words of the statement, $2 the result of DependsSchemas, and $3 the types of the parameters.
	// The columns of a relation are covered through its row type. Statistics, files and the privileges on
	// tables are left out, so that VACUUM, TRUNCATE and GRANT do not change the digest.
	DependsDefinitions = `WITH RECURSIVE
schemas AS (SELECT oid, nspname FROM pg_namespace
             WHERE nspname = ANY ($1::name[] || $2::name[]) OR nspname = 'pg_catalog' OR oid = pg_my_temp_schema()),
functions AS (SELECT * FROM pg_proc WHERE proname = ANY ($1::name[]) AND pronamespace = ANY (ARRAY(SELECT oid FROM schemas)) AND oid >= 10000),
types (oid) AS (
  SELECT unnest($3::oid[])
  UNION SELECT oid FROM pg_type WHERE typname = ANY ($1::name[]) AND typnamespace = ANY (ARRAY(SELECT oid FROM schemas))
  UNION SELECT unnest(prorettype || proargtypes::oid[] || proallargtypes) FROM functions
  UNION SELECT part FROM types, unnest((SELECT ARRAY[typelem, typbasetype] || ARRAY(SELECT atttypid FROM pg_attribute WHERE attrelid = typrelid)
                                          FROM pg_type WHERE oid = types.oid)) AS part),
definitions (line) AS (
  SELECT ROW(current_setting('server_version_num'), current_database(),
             ARRAY(SELECT name FROM unnest($2::name[]) AS name WHERE NOT starts_with(name, 'pg_temp_')))::text
  UNION ALL SELECT s::text FROM schemas s WHERE oid <> pg_my_temp_schema()
  UNION ALL SELECT ROW(oid, relname, relnamespace, relkind, reltype)::text FROM pg_class
             WHERE relname = ANY ($1::name[]) AND relnamespace = ANY (ARRAY(SELECT oid FROM schemas))
  UNION ALL SELECT ROW(t, ARRAY(SELECT ROW(attnum, attname, atttypid) FROM pg_attribute WHERE attrelid = typrelid ORDER BY attnum),
                       ARRAY(SELECT inhparent FROM pg_inherits WHERE inhrelid = typrelid ORDER BY inhseqno))::text
              FROM pg_type t WHERE oid = ANY (ARRAY(SELECT oid FROM types WHERE oid >= 10000))
  UNION ALL SELECT f::text FROM functions f
  UNION ALL SELECT o::text FROM pg_operator o WHERE oid >= 16384 AND oprnamespace = ANY (ARRAY(SELECT oid FROM schemas))
  UNION ALL SELECT c::text FROM pg_cast c WHERE oid >= 16384
  UNION ALL SELECT c::text FROM pg_opclass c WHERE oid >= 16384
  UNION ALL SELECT o::text FROM pg_amop o WHERE oid >= 16384
  UNION ALL SELECT p::text FROM pg_amproc p WHERE oid >= 16384)
SELECT encode(sha256(convert_to(string_agg(line, '' ORDER BY line COLLATE "C"), getdatabaseencoding())), 'hex') FROM definitions`

	// DependsOperators returns the OID, the name and the function of each operator, and whether only users
	// have defined how to sort or hash with it.
	DependsOperators = `SELECT o.oid, oprname, oprcode::oid,
       (SELECT bool_and(amopfamily >= 16384) FROM pg_amop JOIN pg_am a ON a.oid = amopmethod
         WHERE amopopr = o.oid AND amname IN ('btree', 'hash'))
  FROM pg_operator o WHERE o.oid = ANY ($1::oid[]) ORDER BY o.oid`

	// DependsFunctions returns for each function:
	//
	//	OID, name, prokind, provolatile, the name of its language, the OID of its result type
	//	whether it changes the role or a setting, or has a planner support function
	//	the types of its input arguments, and of all arguments, separated by spaces
	//	the names of its input arguments, separated by slashes
	//	the tree of its default arguments
	//	the tree of a body in standard SQL, which exists since PostgreSQL 14
	//	any other body in SQL, inside a SELECT that gives the arguments their names
	DependsFunctions = `SELECT p.oid, proname, prokind, provolatile, lanname, prorettype,
       prosecdef OR proconfig IS NOT NULL OR prosupport::oid <> 0,
       proargtypes, array_to_string(proallargtypes, ' '), arguments.names, proargdefaults,
       CASE WHEN lanname = 'sql' THEN to_jsonb(p) ->> 'prosqlbody' END,
       CASE WHEN lanname = 'sql' THEN
         format('SELECT FROM (SELECT %s) AS %I, LATERAL (%s%s) AS "pgherd body"', arguments.list, proname,
                rtrim(prosrc, '; ' || chr(9) || chr(10) || chr(13)), chr(10)) END
  FROM pg_proc p JOIN pg_language l ON l.oid = prolang,
       LATERAL (SELECT string_agg(name, '/') AS names, string_agg(format('%s%s AS %I', '$', number, name), ', ') AS list
                  FROM (SELECT name, row_number() OVER (ORDER BY place) AS number
                          FROM unnest(proargnames, proargmodes) WITH ORDINALITY AS a (name, mode, place)
                         WHERE coalesce(mode, 'i') IN ('i', 'b', 'v')) AS inputs
                 WHERE name <> '') AS arguments
 WHERE p.oid = ANY ($1::oid[]) ORDER BY p.oid`

	// DependsTypes returns for each type:
	//
	//	OID, name, and typtype, which is 'a' for an array
	//	the types of its elements, its fields or its base type, separated by spaces
	//	whether a user has defined how it is sorted or hashed
	//	the trees of a domain's constraints, as one list
	//	the casts that users have defined from it, as pairs of target and function; the function is 0 for WITH INOUT
	DependsTypes = `SELECT t.oid, t.typname, CASE WHEN e.oid IS NULL THEN t.typtype ELSE 'a' END,
       concat_ws(' ', e.oid, nullif(t.typbasetype, 0),
                 (SELECT string_agg(atttypid::text, ' ') FROM pg_attribute WHERE attrelid = t.typrelid AND attnum > 0 AND NOT attisdropped)),
       EXISTS (SELECT FROM pg_opclass c JOIN pg_am a ON a.oid = opcmethod
                WHERE opcintype = t.oid AND opcdefault AND c.oid >= 16384 AND amname IN ('btree', 'hash')),
       (SELECT '(' || string_agg(conbin::text, ' ') || ')' FROM pg_constraint WHERE contypid = t.oid),
       (SELECT string_agg(concat_ws(' ', casttarget, castfunc), ' ') FROM pg_cast
         WHERE castsource = t.oid AND oid >= 16384 AND castmethod <> 'b')
  FROM pg_type t LEFT JOIN pg_type e ON e.oid = t.typelem AND e.typarray = t.oid
 WHERE t.oid = ANY ($1::oid[]) ORDER BY t.oid`

	// DependsRelations returns for each relation, and for all of its partitions and inheritance children:
	//
	//	OID, quoted name with schema, relkind, relpersistence, relfilenode
	//	whether it has the access method heap, and whether it has a virtual generated column
	DependsRelations = `WITH RECURSIVE family (oid) AS (
  SELECT unnest($1::oid[]) UNION SELECT inhrelid FROM pg_inherits JOIN family ON inhparent = family.oid)
SELECT c.oid, format('%I.%I', nspname, relname), relkind, relpersistence, relfilenode, relam = 2,
       EXISTS (SELECT FROM pg_attribute WHERE attrelid = c.oid AND attgenerated NOT IN ('', 's') AND NOT attisdropped)
  FROM pg_class c JOIN pg_namespace n ON n.oid = relnamespace
 WHERE c.oid = ANY (ARRAY(SELECT oid FROM family)) ORDER BY c.oid`

	// DependsExpansions returns for each relation its OID, the tree of its definition if it is a view, and
	// the trees of its row security policies for SELECT, as one list. Unless $2 is true, it returns only
	// the policies that apply to the current role.
	DependsExpansions = `SELECT c.oid, (SELECT ev_action FROM pg_rewrite WHERE ev_class = c.oid AND ev_type = '1' AND relkind = 'v'),
       (SELECT '(' || string_agg(polqual::text, ' ') || ')' FROM pg_policy
         WHERE polrelid = c.oid AND relrowsecurity AND polcmd IN ('r', '*')
           AND ($2::bool OR row_security_active(c.oid)
                AND EXISTS (SELECT FROM unnest(polroles) AS role WHERE role = 0 OR pg_has_role(role, 'USAGE'))))
  FROM pg_class c WHERE c.oid = ANY ($1::oid[]) ORDER BY c.oid`

	// DependsSettings returns for each name of a setting the name, whether an extension has defined the
	// setting, and whether it has a value.
	DependsSettings = `SELECT wanted, wanted IN (SELECT lower(name) FROM pg_settings), coalesce(current_setting(wanted, true), '') <> ''
  FROM unnest($1::text[]) AS wanted`
)
