-- The functions in a range of OIDs that call current_query (function 817), and the tables with such a default. A BEGIN
-- ATOMIC body is read with to_jsonb, because PostgreSQL 13 lacks the column.
SELECT oid FROM pg_catalog.pg_proc p
 WHERE oid BETWEEN greatest(low, 16384) AND high
   AND CASE WHEN prosrc = '' THEN pg_catalog.to_jsonb(p) ->> 'prosqlbody' LIKE '%:funcid 817 %'
            ELSE prosrc ~* '\mcurrent_query\M' END
UNION ALL
SELECT adrelid FROM pg_catalog.pg_attrdef WHERE adrelid BETWEEN low AND high AND adbin::text LIKE '%:funcid 817 %'
