-- A hash for each row of the catalog that matters, with the OID of the relation, function, type or schema that owns
-- it. Part 1 has the functions, part 2 the triggers and policies, and part 3 the rest. Operators, casts and operator
-- classes count as built-in objects, with the owner 0. A physical standby that has replayed every change returns the
-- same rows as its primary.
--
-- Temporary objects are left out. So are the changes of TRUNCATE, VACUUM and GRANT, which is why pg_class counts by
-- its columns and not by its row versions. The query has no joins, so its cost does not depend on statistics.
WITH temp_schemas AS MATERIALIZED (
    SELECT oid FROM pg_catalog.pg_namespace
     WHERE pg_catalog.starts_with(nspname, 'pg_temp_') OR pg_catalog.starts_with(nspname, 'pg_toast_temp_')
), temp_tables AS MATERIALIZED (
    SELECT objid FROM pg_catalog.pg_depend
     WHERE refclassid = 2615 AND refobjid = ANY (ARRAY(TABLE temp_schemas)) AND classid = 1259
), versions (part, owner, oid, xmin) AS (
    SELECT 1, oid, oid, xmin FROM pg_catalog.pg_proc WHERE oid >= 16384 AND pronamespace NOT IN (TABLE temp_schemas)
    UNION ALL SELECT 2, tgrelid, oid, xmin FROM pg_catalog.pg_trigger
               WHERE (NOT tgisinternal OR tgfoid >= 16384) AND tgrelid NOT IN (TABLE temp_tables)
    UNION ALL SELECT 2, polrelid, oid, xmin FROM pg_catalog.pg_policy WHERE polrelid NOT IN (TABLE temp_tables)
    UNION ALL SELECT 2, evtfoid, oid, xmin FROM pg_catalog.pg_event_trigger
    UNION ALL SELECT 3, oid, oid, xmin FROM pg_catalog.pg_namespace WHERE oid NOT IN (TABLE temp_schemas)
    UNION ALL SELECT 3, ev_class, oid, xmin FROM pg_catalog.pg_rewrite WHERE ev_class NOT IN (TABLE temp_tables)
    UNION ALL SELECT 3, inhrelid, inhparent, xmin FROM pg_catalog.pg_inherits WHERE inhrelid NOT IN (TABLE temp_tables)
    UNION ALL SELECT 3, seqrelid, seqrelid, xmin FROM pg_catalog.pg_sequence
               WHERE seqcache > 1 AND seqrelid NOT IN (TABLE temp_tables)
    UNION ALL SELECT 3, oid, oid, xmin FROM pg_catalog.pg_type
               WHERE typtype <> 'c' AND typarray <> 0 AND typnamespace NOT IN (TABLE temp_schemas)
    -- These are the columns of user-defined types.
    UNION ALL SELECT 3, objid, refobjid, xmin FROM pg_catalog.pg_depend
               WHERE refclassid = 1247 AND refobjid >= 16384 AND classid = 1259 AND objid NOT IN (TABLE temp_tables)
    UNION ALL SELECT 3, 0, oid, xmin FROM pg_catalog.pg_operator
               WHERE oid >= 16384 AND oprnamespace NOT IN (TABLE temp_schemas)
    UNION ALL SELECT 3, 0, oid, xmin FROM pg_catalog.pg_cast WHERE oid >= 16384
    UNION ALL SELECT 3, 0, oid, xmin FROM pg_catalog.pg_amproc WHERE oid >= 16384
    UNION ALL SELECT 3, 0, oid, xmin FROM pg_catalog.pg_opclass WHERE oid >= 16384
), hashes (part, owner, hash) AS (
    SELECT part, owner, pg_catalog.hashoidextended(oid, xmin::text::int8 # (owner::int8 << 31)) FROM versions
    UNION ALL
    SELECT 3, oid, pg_catalog.hashnameextended(relname, (oid::int8 << 31) + relnamespace::int8 * 65536 + relnatts * 4
                                                        + relrowsecurity::int4 * 2 + (relpersistence = 'u')::int4)
      FROM pg_catalog.pg_class WHERE relkind NOT IN ('i', 'I', 't') AND relpersistence <> 't'
    -- A default, a constraint or an index gets a new OID when it changes.
    UNION ALL SELECT 3, adrelid, pg_catalog.hashoidextended(oid, 0) FROM pg_catalog.pg_attrdef
               WHERE adrelid NOT IN (TABLE temp_tables)
    UNION ALL SELECT 3, greatest(conrelid, contypid), pg_catalog.hashoidextended(oid, 0) FROM pg_catalog.pg_constraint
               WHERE contype <> 'n' AND connamespace NOT IN (TABLE temp_schemas)
    UNION ALL SELECT 3, indrelid, pg_catalog.hashoidextended(indexrelid, indisvalid::int4) FROM pg_catalog.pg_index
               WHERE (indexprs IS NOT NULL OR indpred IS NOT NULL OR 16384 <= ANY (indclass))
                 AND indrelid NOT IN (TABLE temp_tables)
)
