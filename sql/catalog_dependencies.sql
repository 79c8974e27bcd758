-- What the relations, types and functions in a range of OIDs use. The first column is the owner under which
-- catalog_fingerprint.sql counts a change of the row.
--
-- What passes is 'reach' where the used object is probably not run, as with the types of a function's arguments,
-- because assumed side effects would pin sessions. It is 'side effects' for the uses that routing.Reach does not count.
SELECT p.owner, p.kind, p.owner,
       CASE d.refclassid WHEN 1247 THEN 'type' WHEN 1255 THEN 'routine' WHEN 2617 THEN 'operator id'
                         ELSE CASE p.kind WHEN 'write' THEN 'write' ELSE 'read' END END,
       d.refobjid,
       CASE WHEN p.kind IN ('type', 'row type') AND d.refclassid = 1247 THEN 'all'
            WHEN p.kind = 'routine' AND d.refclassid IN (1255, 2617) THEN 'all'
            ELSE p.passes END,
       ''
  FROM (SELECT r.tableoid, r.oid, CASE WHEN r.ev_type = '1' THEN 'read' ELSE 'write' END, r.ev_class,
               CASE (SELECT relkind FROM pg_catalog.pg_class WHERE oid = r.ev_class)
                   WHEN 'm' THEN 'side effects' ELSE 'all' END
          FROM pg_catalog.pg_rewrite r WHERE r.ev_class BETWEEN low AND high
        UNION ALL
        SELECT tableoid, oid, 'read', polrelid, 'all' FROM pg_catalog.pg_policy WHERE polrelid BETWEEN low AND high
        UNION ALL -- Before PostgreSQL 15, a partition's copy of a trigger is internal.
        SELECT tableoid, oid, 'write', tgrelid, 'all' FROM pg_catalog.pg_trigger
         WHERE tgrelid BETWEEN low AND high AND (NOT tgisinternal OR tgfoid >= 16384)
        UNION ALL
        SELECT tableoid, oid, 'write', adrelid, 'all' FROM pg_catalog.pg_attrdef WHERE adrelid BETWEEN low AND high
        UNION ALL
        SELECT tableoid, oid, 'write', conrelid, 'all' FROM pg_catalog.pg_constraint
         WHERE conrelid BETWEEN low AND high AND contype = 'c'
        UNION ALL -- column types and partition keys
        SELECT tableoid, oid, 'write', oid, CASE WHEN relkind IN ('r', 'p') THEN 'all' ELSE 'side effects' END
          FROM pg_catalog.pg_class WHERE oid BETWEEN low AND high AND relkind IN ('r', 'p', 'v', 'f')
        UNION ALL
        SELECT 1259, indexrelid, 'write', indrelid, 'all' FROM pg_catalog.pg_index
         WHERE indrelid BETWEEN low AND high AND (indexprs IS NOT NULL OR indpred IS NOT NULL)
        UNION ALL
        SELECT tableoid, oid, 'type', contypid, 'all' FROM pg_catalog.pg_constraint WHERE contypid BETWEEN low AND high
        UNION ALL -- domains, base types and ranges
        SELECT tableoid, oid, 'type', oid, 'reach' FROM pg_catalog.pg_type
         WHERE oid BETWEEN low AND high AND typtype <> 'c' AND typarray <> 0
        UNION ALL -- the columns of a composite type or a row type
        SELECT tableoid, oid, 'row type', oid, 'reach' FROM pg_catalog.pg_class
         WHERE oid BETWEEN low AND high AND reltype <> 0
        UNION ALL
        SELECT tableoid, oid, 'routine', oid, 'reach' FROM pg_catalog.pg_proc
         WHERE oid BETWEEN greatest(low, 16384) AND high
        OFFSET 0) AS p (classid, objid, kind, owner, passes),
       LATERAL (SELECT refclassid, refobjid FROM pg_catalog.pg_depend
                 WHERE classid = p.classid AND objid = p.objid OFFSET 0) AS d
 WHERE p.objid >= 16384 AND d.refobjid >= 16384
   AND (d.refclassid IN (1247, 1255, 2617) -- pg_type, pg_proc and pg_operator; 1259 is pg_class.
        OR d.refclassid = 1259 AND p.classid <> 1259 AND (d.refobjid <> p.owner OR p.kind IN ('type', 'routine')))
UNION ALL -- A table reads and writes its partitions and children.
SELECT inhrelid, 'read', inhparent, 'child', inhrelid, 'all', '' FROM pg_catalog.pg_inherits
 WHERE inhrelid BETWEEN low AND high
UNION ALL -- A foreign key that cascades writes the referencing table.
SELECT conrelid, 'write', confrelid, 'write', conrelid, 'all', '' FROM pg_catalog.pg_constraint
 WHERE conrelid BETWEEN low AND high AND (confdeltype IN ('c', 'n', 'd') OR confupdtype IN ('c', 'n', 'd'))
UNION ALL -- t.f calls the function f(t).
SELECT p.oid, 'read', t.typrelid, 'routine', p.oid, 'reach', ''
  FROM pg_catalog.pg_proc p, LATERAL (SELECT typrelid FROM pg_catalog.pg_type WHERE oid = p.proargtypes[0] OFFSET 0) t
 WHERE p.oid BETWEEN greatest(low, 16384) AND high AND p.prokind = 'f' AND p.pronargs - p.pronargdefaults <= 1
   AND t.typrelid <> 0
UNION ALL -- An index uses its operator classes. Those of btree (403) and hash (405) count without an index.
SELECT indrelid, 'read', indrelid, 'operator class id', class, 'reach', ''
  FROM (SELECT indrelid, pg_catalog.unnest(indclass) AS class FROM pg_catalog.pg_index
         WHERE indrelid BETWEEN low AND high) AS i
 WHERE class >= 16384 OR class IN (SELECT oid FROM pg_catalog.pg_opclass WHERE opcmethod NOT IN (403, 405))
