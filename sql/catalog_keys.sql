-- Unique keys of the largest tables, by table name. If several relations have the same name, all of
-- them must have the key, because the search path decides which one a statement uses.
WITH tables AS MATERIALIZED (
    SELECT oid, relname, namesakes
      FROM (SELECT oid, relname, relkind, relhassubclass, relpages, pg_catalog.count(*) OVER (PARTITION BY relname) AS namesakes
              FROM pg_catalog.pg_class
             WHERE relkind IN ('r', 'p', 'v', 'm', 'f') AND relpersistence <> 't') AS c
     WHERE relkind = 'r' AND NOT relhassubclass AND oid >= 16384
     ORDER BY relpages DESC LIMIT 10000
), parts AS MATERIALIZED (
    SELECT c.oid, c.relname, c.namesakes, i.indexrelid, pg_catalog.unnest(i.indkey[0:i.indnkeyatts - 1]) AS attnum
      FROM tables c JOIN pg_catalog.pg_index i ON i.indrelid = c.oid
     WHERE i.indisunique AND i.indisvalid AND i.indpred IS NULL AND i.indexprs IS NULL
)
SELECT relname::text, columns
  FROM (SELECT p.oid, p.relname, p.namesakes, pg_catalog.array_agg(a.attname::text ORDER BY a.attname) AS columns
          FROM parts p JOIN pg_catalog.pg_attribute a ON a.attrelid = p.oid AND a.attnum = p.attnum
         WHERE a.attnum > 0
         GROUP BY p.indexrelid, p.oid, p.relname, p.namesakes) AS keys
 GROUP BY relname, columns, namesakes
HAVING pg_catalog.count(DISTINCT oid) = namesakes
