-- The node trees of stored expressions, because pg_depend does not record their calls of built-in functions, and
-- pg_get_expr would lock the table. Policies and the defaults of parameters can be part of a read, so every call in
-- them matters. The other expressions are listed only if they may change the session, and so are the views whose rule
-- OIDs are in $1. Indexes and partition keys cannot call such a function. The OIDs of these functions have only a
-- few prefixes, which are searched for first because that is faster.
WITH leaving AS MATERIALIZED (
    SELECT pg_catalog.array_agg('%:funcid ' || oid || ' %') AS calls,
           pg_catalog.array_agg(DISTINCT '%funcid ' || pg_catalog.left(oid::text, 3) || '%') AS prefixes
      FROM pg_catalog.pg_proc
     WHERE pronamespace = 'pg_catalog'::pg_catalog.regnamespace
       AND (proname IN ('set_config', 'setseed', 'ts_stat', 'ts_rewrite') OR proname ~ '^pg_(try_)?advisory_lock|_to_xml')
), stored (kind, name, tree) AS (
    SELECT 'write', c.relname, d.adbin::text FROM pg_catalog.pg_attrdef d JOIN pg_catalog.pg_class c ON c.oid = d.adrelid
    UNION ALL
    SELECT CASE WHEN k.contypid = 0 THEN 'write' ELSE 'type' END, coalesce(c.relname, t.typname), k.conbin::text
      FROM pg_catalog.pg_constraint k
      LEFT JOIN pg_catalog.pg_class c ON c.oid = k.conrelid
      LEFT JOIN pg_catalog.pg_type t ON t.oid = k.contypid
     WHERE k.conbin IS NOT NULL
    UNION ALL
    SELECT 'write', c.relname, t.tgqual::text FROM pg_catalog.pg_trigger t JOIN pg_catalog.pg_class c ON c.oid = t.tgrelid
     WHERE t.tgqual IS NOT NULL
    UNION ALL
    SELECT 'type', typname, typdefaultbin::text FROM pg_catalog.pg_type WHERE typdefaultbin IS NOT NULL
    UNION ALL -- An operator is a call of its function.
    SELECT 'operator', oprname, '{FUNCEXPR :funcid ' || oprcode::pg_catalog.oid || ' :args <>}' FROM pg_catalog.pg_operator WHERE oid >= 16384
)
SELECT kind, name::text, tree COLLATE "C" FROM stored, leaving WHERE CASE WHEN tree LIKE ANY (prefixes) THEN tree LIKE ANY (calls) END
UNION ALL
SELECT DISTINCT 'read', c.relname::text, pg_catalog.concat('(', p.polqual, ' ', p.polwithcheck, ')') COLLATE "C"
  FROM pg_catalog.pg_policy p JOIN pg_catalog.pg_class c ON c.oid = p.polrelid
UNION ALL
SELECT DISTINCT 'routine', proname || '(' || proargtypes::text || ')', proargdefaults::text
  FROM pg_catalog.pg_proc
 WHERE oid >= 16384 AND proargdefaults::text LIKE ANY (ARRAY['%{FUNCEXPR %', '%{SQLVALUEFUNCTION %'])
UNION ALL -- An UPDATE of pg_settings acts as SET.
SELECT CASE WHEN r.ev_type = '1' THEN 'read' ELSE 'write' END, c.relname::text, pg_catalog.concat('(', r.ev_qual, ' ', r.ev_action, ')')
  FROM pg_catalog.pg_rewrite r JOIN pg_catalog.pg_class c ON c.oid = r.ev_class, leaving
 WHERE r.oid = ANY ($1::pg_catalog.oid[])
    OR r.oid >= 16384 AND r.rulename <> '_RETURN'
       AND pg_catalog.concat(r.ev_qual, r.ev_action) LIKE ANY (calls || ('%:relid ' || 'pg_catalog.pg_settings'::pg_catalog.regclass::pg_catalog.oid || ' %'))
