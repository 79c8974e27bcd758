-- What user-defined operators, casts and operator classes use, in the form of catalog_dependencies.sql. A row with a
-- name has it in place of the OID of its 'operator' or 'type'.
--
-- A cast, an operator or an operator class belongs to the values of its user-defined types, so that it affects only
-- the statements that can have such a value.
WITH operators AS MATERIALIZED (
    SELECT tableoid AS classid, oid, oprname, oprleft, oprright, oprcode::pg_catalog.oid
      FROM pg_catalog.pg_operator WHERE oid >= 16384
), operands AS MATERIALIZED (
    SELECT classid, oid, oprname, pg_catalog.unnest(ARRAY[oprleft, oprright]) AS type FROM operators
), sources AS MATERIALIZED ( -- the types of the values from which an operator can get its operands
    SELECT o.oid, o.oprname, CASE WHEN source = 1043 THEN 25 ELSE source END AS source -- varchar uses those of text.
      FROM operands o,
           pg_catalog.unnest(o.type || ARRAY(SELECT castsource FROM pg_catalog.pg_cast
                                              WHERE casttarget = o.type AND o.type >= 16384
                                                AND castcontext = 'i')) source
), named AS MATERIALIZED ( -- the operators that PostgreSQL may choose for operands of built-in types
    SELECT oid FROM operators
     WHERE oprleft < 16384 AND oprright < 16384
        OR oprname NOT IN (SELECT oprname FROM pg_catalog.pg_operator WHERE oid < 16384)
    UNION
    SELECT oid FROM operands o
     WHERE o.type >= 16384 AND 'd' = (
         SELECT coalesce((SELECT typtype FROM pg_catalog.pg_type WHERE oid = t.typelem AND typarray = t.oid), t.typtype)
           FROM pg_catalog.pg_type t WHERE t.oid = o.type)
    UNION
    SELECT oid FROM sources
     WHERE source BETWEEN 1 AND 16383
       AND (oprname, source) NOT IN (SELECT oprname, oprleft FROM pg_catalog.pg_operator
                                      WHERE oid < 16384 AND oprleft = oprright)
), parts (classid, objid, kind, owner, name) AS (
    SELECT classid, oid, 'operator', oid, oprname::text FROM operators WHERE oid IN (TABLE named)
    UNION ALL
    SELECT classid, oid, 'value', type, '' FROM operands WHERE type >= 16384 AND oid NOT IN (TABLE named)
    UNION ALL
    SELECT tableoid, oid, CASE WHEN greatest(castsource, casttarget) < 16384 THEN 'implicit' ELSE 'value' END,
           CASE WHEN castsource >= 16384 THEN castsource ELSE casttarget END, ''
      FROM pg_catalog.pg_cast WHERE oid >= 16384
    UNION ALL -- Sorting and hashing use the classes of btree (403) and hash (405) without an index.
    SELECT a.tableoid, a.oid, CASE WHEN a.amproclefttype < 16384 THEN 'implicit' ELSE 'value' END, a.amproclefttype, ''
      FROM pg_catalog.pg_amproc a
     WHERE a.oid >= 16384 AND (a.amproclefttype >= 16384
                               OR (SELECT opfmethod IN (403, 405) FROM pg_catalog.pg_opfamily
                                    WHERE oid = a.amprocfamily))
    UNION ALL
    SELECT a.tableoid, a.oid, 'operator class id', k.oid, ''
      FROM pg_catalog.pg_amproc a JOIN pg_catalog.pg_opclass k ON k.opcfamily = a.amprocfamily
     WHERE a.oid >= 16384 AND a.amproclefttype < 16384
)
SELECT 0::pg_catalog.oid, p.kind, p.owner, CASE d.refclassid WHEN 1255 THEN 'routine' ELSE 'type' END, d.refobjid,
       CASE WHEN p.kind = 'operator' AND d.refclassid = 1255 THEN 'all' ELSE 'reach' END, p.name
  FROM parts p,
       LATERAL (SELECT refclassid, refobjid FROM pg_catalog.pg_depend
                 WHERE classid = p.classid AND objid = p.objid OFFSET 0) d
 WHERE d.refobjid >= 16384 AND d.refclassid IN (1247, 1255)
UNION ALL
SELECT 0, 'operator id', oid, 'operator', oid, 'all', oprname FROM operators WHERE oid IN (TABLE named)
UNION ALL
SELECT 0, 'operator id', oid, 'routine', oprcode, 'all', '' FROM operators WHERE oprcode >= 16384
UNION ALL -- An operator's side effects follow its name, even if it belongs to a type.
SELECT 0, 'operator', oid, 'routine', oprcode, 'side effects', oprname FROM operators WHERE oprcode >= 16384
UNION ALL -- A cast to a type calls its function.
SELECT 0, 'type', 0, 'routine', c.castfunc, 'side effects', t.typname
  FROM pg_catalog.pg_cast c, LATERAL (SELECT typname FROM pg_catalog.pg_type WHERE oid = c.casttarget OFFSET 0) t
 WHERE c.oid >= 16384 AND c.castfunc >= 16384
