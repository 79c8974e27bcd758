-- The relations, types and schemas in a range of OIDs, and the transition tables of the relations' triggers. Row types
-- and their arrays are left out, because their relations stand for them.
SELECT 'r'::"char", c.oid, c.relnamespace, c.relname::text, c.relkind,
       c.relpersistence = 'u' AND c.relkind IN ('r', 'm'),
       c.relkind = 'S' OR c.relkind = 'f' AND (
           SELECT (SELECT w.fdwname <> 'postgres_fdw'
                     FROM pg_catalog.pg_foreign_server s JOIN pg_catalog.pg_foreign_data_wrapper w ON w.oid = s.srvfdw
                    WHERE s.oid = t.ftserver)
             FROM pg_catalog.pg_foreign_table t WHERE t.ftrelid = c.oid) IS NOT FALSE,
       c.relkind = 'S' AND (SELECT seqcache > 1 FROM pg_catalog.pg_sequence WHERE seqrelid = c.oid) IS TRUE
  FROM pg_catalog.pg_class c
 WHERE c.oid BETWEEN low AND high AND c.relkind IN ('r', 'p', 'v', 'm', 'f', 'S', 'c') AND c.relpersistence <> 't'
UNION ALL
SELECT 't', t.oid, t.typnamespace, t.typname, ' ', false, false, false
  FROM pg_catalog.pg_type t
 WHERE t.oid BETWEEN greatest(low, 16384) AND high AND t.typtype <> 'c' AND t.typarray <> 0
UNION ALL
SELECT 'n', oid, 0, nspname, ' ', false, false, false
  FROM pg_catalog.pg_namespace
 WHERE oid BETWEEN low AND high AND nspname !~ '^pg_(toast_)?temp_'
UNION ALL
SELECT 'x', tgrelid, 0, name, ' ', false, false, false
  FROM pg_catalog.pg_trigger, pg_catalog.unnest(ARRAY[tgoldtable, tgnewtable]) AS name
 WHERE tgrelid BETWEEN low AND high AND (tgoldtable IS NOT NULL OR tgnewtable IS NOT NULL) AND name IS NOT NULL
UNION ALL -- A cast can name an array type.
SELECT 'a', t.oid, 0, a.typname, ' ', false, false, false
  FROM pg_catalog.pg_type t, LATERAL (SELECT typname FROM pg_catalog.pg_type WHERE oid = t.typarray OFFSET 0) a
 WHERE t.oid BETWEEN greatest(low, 16384) AND high AND t.typtype <> 'c' AND t.typarray <> 0
