-- Dependencies between user-defined objects, by kind and name. Objects that have the same name in
-- several schemas produce one row.
--
-- The last column says what passes. It is 'reach' where the used object is probably not run, as with the types
-- of a function's arguments, because assumed side effects would pin sessions. It is 'side effects' for the uses
-- that routing.Reach does not count.
WITH owners (classid, objid, kind, name, passes) AS (
    SELECT r.tableoid, r.oid, CASE WHEN r.ev_type = '1' THEN 'read' ELSE 'write' END, c.relname,
           CASE WHEN c.relkind = 'm' THEN 'side effects' ELSE 'all' END
      FROM pg_catalog.pg_rewrite r JOIN pg_catalog.pg_class c ON c.oid = r.ev_class
     WHERE r.oid >= 16384
    UNION ALL
    SELECT p.tableoid, p.oid, 'read', c.relname, 'all'
      FROM pg_catalog.pg_policy p JOIN pg_catalog.pg_class c ON c.oid = p.polrelid
    UNION ALL
    SELECT t.tableoid, t.oid, 'write', c.relname, 'all'
      FROM pg_catalog.pg_trigger t JOIN pg_catalog.pg_class c ON c.oid = t.tgrelid
     WHERE NOT t.tgisinternal OR t.tgfoid >= 16384 -- Before PostgreSQL 15, a partition's copy of a trigger is internal.
    UNION ALL
    SELECT d.tableoid, d.oid, 'write', c.relname, 'all'
      FROM pg_catalog.pg_attrdef d JOIN pg_catalog.pg_class c ON c.oid = d.adrelid
    UNION ALL
    SELECT k.tableoid, k.oid, 'write', c.relname, 'all'
      FROM pg_catalog.pg_constraint k JOIN pg_catalog.pg_class c ON c.oid = k.conrelid
     WHERE k.contype = 'c'
    UNION ALL -- column types and partition keys
    SELECT c.tableoid, c.oid, 'write', c.relname, CASE WHEN c.relkind IN ('r', 'p') THEN 'all' ELSE 'side effects' END
      FROM pg_catalog.pg_class c
     WHERE c.oid >= 16384 AND c.relkind IN ('r', 'p', 'v', 'f')
    UNION ALL
    SELECT c.tableoid, i.indexrelid, 'write', c.relname, 'all'
      FROM pg_catalog.pg_index i JOIN pg_catalog.pg_class c ON c.oid = i.indrelid
     WHERE i.indexprs IS NOT NULL OR i.indpred IS NOT NULL
    UNION ALL
    SELECT k.tableoid, k.oid, 'type', t.typname, 'all'
      FROM pg_catalog.pg_constraint k JOIN pg_catalog.pg_type t ON t.oid = k.contypid
    UNION ALL -- domains, base types and ranges, and arrays of them
    SELECT t.tableoid, t.oid, 'type', t.typname, 'reach'
      FROM pg_catalog.pg_type t LEFT JOIN pg_catalog.pg_type e ON e.oid = t.typelem
     WHERE t.oid >= 16384 AND coalesce(e.typtype, t.typtype) IN ('b', 'd', 'r')
    UNION ALL
    SELECT p.tableoid, p.oid, 'function', p.proname, 'reach' FROM pg_catalog.pg_proc p WHERE p.oid >= 16384
    UNION ALL
    SELECT o.tableoid, o.oid, 'operator', o.oprname, 'reach' FROM pg_catalog.pg_operator o WHERE o.oid >= 16384
    UNION ALL
    SELECT c.tableoid, c.oid, 'implicit', '', 'reach' FROM pg_catalog.pg_cast c WHERE c.oid >= 16384
    UNION ALL
    SELECT a.tableoid, a.oid, 'implicit', '', 'reach' FROM pg_catalog.pg_amproc a WHERE a.oid >= 16384
), used (classid, objid, kind, name) AS (
    SELECT tableoid, oid, 'function', proname FROM pg_catalog.pg_proc WHERE oid >= 16384
    UNION ALL
    SELECT tableoid, oid, 'operator', oprname FROM pg_catalog.pg_operator WHERE oid >= 16384
    UNION ALL
    SELECT tableoid, oid, 'type', typname FROM pg_catalog.pg_type WHERE oid >= 16384 AND typtype IN ('b', 'd', 'r')
    UNION ALL
    SELECT tableoid, oid, 'read', relname FROM pg_catalog.pg_class WHERE oid >= 16384 AND relkind IN ('r', 'p', 'v', 'm', 'f', 'S')
)
SELECT o.kind, o.name::text, CASE WHEN u.kind = 'read' AND o.kind = 'write' THEN 'write' ELSE u.kind END, u.name::text,
       CASE WHEN (o.kind, u.kind) IN (('type', 'type'), ('function', 'function'), ('operator', 'function')) THEN 'all' ELSE o.passes END
  FROM pg_catalog.pg_depend d
  JOIN owners o ON o.classid = d.classid AND o.objid = d.objid
  JOIN used u ON u.classid = d.refclassid AND u.objid = d.refobjid
 WHERE d.objid >= 16384 AND d.refobjid >= 16384
   AND (u.kind <> 'read' OR u.name <> o.name AND d.classid <> 'pg_catalog.pg_class'::pg_catalog.regclass)
UNION -- a table reads and writes its partitions and children
SELECT 'read', parent.relname::text, 'read', child.relname::text, 'all'
  FROM pg_catalog.pg_inherits i
  JOIN pg_catalog.pg_class parent ON parent.oid = i.inhparent
  JOIN pg_catalog.pg_class child ON child.oid = i.inhrelid
 WHERE parent.relkind IN ('r', 'p', 'f')
UNION -- a foreign key that cascades writes the referencing table
SELECT 'write', referenced.relname::text, 'write', referencing.relname::text, 'all'
  FROM pg_catalog.pg_constraint k
  JOIN pg_catalog.pg_class referenced ON referenced.oid = k.confrelid
  JOIN pg_catalog.pg_class referencing ON referencing.oid = k.conrelid
 WHERE k.confdeltype IN ('c', 'n', 'd') OR k.confupdtype IN ('c', 'n', 'd')
UNION -- t.f calls the function f(t)
SELECT 'read', c.relname::text, 'function', p.proname::text, 'reach'
  FROM pg_catalog.pg_proc p
  JOIN pg_catalog.pg_class c ON c.reltype = p.proargtypes[0]
 WHERE p.oid >= 16384 AND p.prokind = 'f' AND p.pronargs - p.pronargdefaults <= 1
UNION -- a cast to a type calls its function
SELECT 'type', t.typname::text, 'function', p.proname::text, 'side effects'
  FROM pg_catalog.pg_cast c
  JOIN pg_catalog.pg_type t ON t.oid = c.casttarget
  JOIN pg_catalog.pg_proc p ON p.oid = c.castfunc
 WHERE p.oid >= 16384
