-- The unique keys of the relations in a range of OIDs.
SELECT i.indrelid,
       ARRAY(SELECT attname::text FROM pg_catalog.pg_attribute
              WHERE attrelid = i.indrelid AND attnum = ANY (i.indkey[0:i.indnkeyatts - 1]))
  FROM pg_catalog.pg_index i
 WHERE i.indrelid BETWEEN greatest(low, 16384) AND high
   AND i.indisunique AND i.indisvalid AND i.indpred IS NULL AND i.indexprs IS NULL
