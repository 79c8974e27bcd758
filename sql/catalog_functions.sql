-- The user-defined functions and procedures in a range of OIDs, with the kinds of statements that can call them and a
-- version that changes when they are replaced.
SELECT p.oid::int8,
       p.xmin::text || p.ctid::text,
       p.pronamespace,
       p.proname::text,
       p.proargtypes::text,
       p.provolatile = 'v',
       -- The built-in names are hashed once. A lookup by name would visit the function of that name in every schema.
       p.proname IN (SELECT proname FROM pg_catalog.pg_proc WHERE oid < 16384 AND pronamespace = 11),
       p.oid IN (SELECT evtfoid FROM pg_catalog.pg_event_trigger WHERE evtenabled <> 'D'),
       p.prokind = 'p'
       OR p.prorettype IN ('pg_catalog.trigger'::pg_catalog.regtype, 'pg_catalog.event_trigger'::pg_catalog.regtype),
       p.provolatile = 'i' AND p.prokind = 'f',
       EXISTS (SELECT FROM pg_catalog.pg_depend WHERE classid = p.tableoid AND objid = p.oid AND deptype = 'e' OFFSET 0)
  FROM pg_catalog.pg_proc p
 WHERE p.oid BETWEEN greatest(low, 12000) AND high AND (p.oid >= 16384 OR p.pronamespace <> 11) -- 11 is pg_catalog.
