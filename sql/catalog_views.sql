-- The views and materialized views in a range of OIDs, each with the OID of its rule and a version that changes when
-- the view is replaced.
SELECT ev_class, oid::int8, xmin::text || ctid::text
  FROM pg_catalog.pg_rewrite
 WHERE ev_class BETWEEN greatest(low, 16384) AND high AND ev_type = '1'
