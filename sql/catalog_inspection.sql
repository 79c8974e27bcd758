-- Whether none of the names in the lists "tables" and "others" can run user-defined code or change the session. The
-- tables must be ordinary ones, whose foreign keys do not cascade. The name '.' stands for any field of a row.
, found AS MATERIALIZED (
    SELECT oid, relkind = 'r' AND NOT relhasrules AND NOT relhassubclass AS plain
      FROM tables t,
           LATERAL (SELECT * FROM pg_catalog.pg_class WHERE t.schema = '' AND relname = t.name::name
                    UNION ALL
                    SELECT * FROM pg_catalog.pg_class
                     WHERE relname = t.name::name
                       AND relnamespace = (SELECT oid FROM pg_catalog.pg_namespace WHERE nspname = t.schema::name)
                    OFFSET 0) c
), parts AS MATERIALIZED (
    SELECT p.* FROM found f, LATERAL (
        SELECT 1259::oid, f.oid, NULL
        UNION ALL SELECT tableoid, oid, adbin::text FROM pg_catalog.pg_attrdef WHERE adrelid = f.oid
        UNION ALL SELECT tableoid, oid, conbin::text FROM pg_catalog.pg_constraint WHERE conrelid = f.oid
        UNION ALL SELECT 1259, indexrelid, NULL FROM pg_catalog.pg_index WHERE indrelid = f.oid
        OFFSET 0) AS p (classid, objid, tree)
)
SELECT '', (
    NOT EXISTS (SELECT FROM found f
                 WHERE NOT plain OR EXISTS (SELECT FROM pg_catalog.pg_policy WHERE polrelid = f.oid OFFSET 0)
                    -- These functions check a foreign key, and write nothing.
                    OR EXISTS (SELECT FROM pg_catalog.pg_trigger
                                WHERE tgrelid = f.oid AND tgfoid NOT IN (1644, 1645, 1648, 1649, 1654, 1655) OFFSET 0))
    AND NOT EXISTS (SELECT FROM parts, pg_catalog.regexp_matches(tree, ':funcid ([0-9]+) ', 'g') AS called
                     WHERE (SELECT :changes_session FROM pg_catalog.pg_proc WHERE oid = called[1]::oid))
    AND NOT EXISTS (SELECT FROM parts p, LATERAL (SELECT refclassid, refobjid FROM pg_catalog.pg_depend
                                                   WHERE classid = p.classid AND objid = p.objid OFFSET 0) d
                     WHERE refobjid >= 16384
                       AND (refclassid IN (1255, 2616, 2617) OR refclassid = 1247
                            AND (SELECT typtype <> 'e' FROM pg_catalog.pg_type WHERE oid = refobjid)))
    AND NOT EXISTS (SELECT FROM others o, LATERAL (
        SELECT FROM pg_catalog.pg_proc WHERE proname = o.name::name AND oid::int8 >= 16384
        UNION ALL
        -- The language 13 is C.
        SELECT FROM pg_catalog.pg_operator
         WHERE oprname = o.name::name AND oid::int8 >= 16384
           AND (SELECT prolang <> 13 OR provolatile = 'v' FROM pg_catalog.pg_proc WHERE oid = oprcode)
        UNION ALL
        SELECT FROM pg_catalog.pg_type
         WHERE typname = o.name::name AND (oid::int8 >= 16384 AND typtype <> 'e'
                                           OR oid IN (SELECT casttarget FROM pg_catalog.pg_cast
                                                       WHERE castfunc >= 16384))
        UNION ALL
        SELECT FROM pg_catalog.pg_proc
         WHERE o.name = '.' AND oid >= 16384 AND (prolang <> 13 OR provolatile = 'v')
           AND pronargs - pronargdefaults <= 1
           AND (SELECT typcategory IN ('A', 'C', 'P') FROM pg_catalog.pg_type WHERE oid = proargtypes[0])
        OFFSET 0) AS code)
)::text
