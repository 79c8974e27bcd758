-- Stored expressions that call built-in functions that change session state. pg_depend does not record
-- such calls. The expressions come from defaults, constraints, policies and rules, and from the views
-- whose rule OIDs are in $1. The OIDs of these functions have only three prefixes, which are searched for
-- first because that is faster.
WITH leaving AS MATERIALIZED (
    SELECT pg_catalog.array_agg('%:funcid ' || oid || ' %') AS calls,
           pg_catalog.array_agg(DISTINCT '%funcid ' || pg_catalog.left(oid::text, 3) || '%') AS prefixes
      FROM pg_catalog.pg_proc
     WHERE pronamespace = 'pg_catalog'::pg_catalog.regnamespace
       AND (proname IN ('set_config', 'setseed') OR proname ~ '^pg_(try_)?advisory_lock')
)
SELECT d.tableoid::int8, d.oid::int8, pg_catalog.pg_get_expr(d.adbin, d.adrelid)
  FROM pg_catalog.pg_attrdef d, leaving
 WHERE CASE WHEN d.adbin::text LIKE ANY (prefixes) THEN d.adbin::text LIKE ANY (calls) END
UNION ALL
SELECT c.tableoid::int8, c.oid::int8, pg_catalog.pg_get_constraintdef(c.oid)
  FROM pg_catalog.pg_constraint c, leaving
 WHERE CASE WHEN c.conbin::text LIKE ANY (prefixes) THEN c.conbin::text LIKE ANY (calls) END
UNION ALL
SELECT p.tableoid::int8, p.oid::int8,
       pg_catalog.concat_ws(' ', pg_catalog.pg_get_expr(p.polqual, p.polrelid), pg_catalog.pg_get_expr(p.polwithcheck, p.polrelid))
  FROM pg_catalog.pg_policy p, leaving
 WHERE p.polqual::text LIKE ANY (calls) OR p.polwithcheck::text LIKE ANY (calls)
UNION ALL
SELECT r.tableoid::int8, r.oid::int8, pg_catalog.pg_get_ruledef(r.oid)
  FROM pg_catalog.pg_rewrite r, leaving
 WHERE r.oid = ANY ($1::pg_catalog.oid[]) OR r.oid >= 16384 AND r.rulename <> '_RETURN' AND r.ev_action::text LIKE ANY (calls)
