-- For each type in $1, the type that stands for it and that type's relation, or 0. An array counts as its element type.
SELECT t.oid, coalesce(e.oid, t.oid), coalesce(e.typrelid, t.typrelid)
  FROM pg_catalog.pg_type t
  LEFT JOIN LATERAL (SELECT oid, typrelid FROM pg_catalog.pg_type
                      WHERE oid = t.typelem AND typarray = t.oid OFFSET 0) e ON true
 WHERE t.oid = ANY ($1::pg_catalog.oid[])
