-- The node trees of the stored expressions in a range of OIDs, because pg_depend lacks their calls of built-in
-- functions, and pg_get_expr would lock the table. Policies and the defaults of parameters can be part of a read, so
-- every call in them matters. The other expressions are listed only if they match the regular expression in $3.
-- Indexes and partition keys cannot call a function that changes the session.
SELECT owner, kind, name, tree
  FROM (SELECT adrelid, 'write', '', adbin::text FROM pg_catalog.pg_attrdef WHERE adrelid BETWEEN low AND high
        UNION ALL
        SELECT conrelid, 'write', '', conbin::text FROM pg_catalog.pg_constraint WHERE conrelid BETWEEN low AND high
        UNION ALL
        SELECT contypid, 'type', '', conbin::text FROM pg_catalog.pg_constraint WHERE contypid BETWEEN low AND high
        UNION ALL
        SELECT tgrelid, 'write', '', tgqual::text FROM pg_catalog.pg_trigger WHERE tgrelid BETWEEN low AND high
        UNION ALL
        SELECT oid, 'type', '', typdefaultbin::text FROM pg_catalog.pg_type WHERE oid BETWEEN low AND high
        UNION ALL
        SELECT ev_class, 'write', '', pg_catalog.concat('(', ev_qual, ' ', ev_action, ')') FROM pg_catalog.pg_rewrite
         WHERE ev_class BETWEEN low AND high AND ev_type <> '1' AND oid::int8 >= 16384
        UNION ALL -- An operator is a call of its function.
        SELECT 0, 'operator', oprname::text, '{FUNCEXPR :funcid ' || oprcode::pg_catalog.oid || ' :args <>}'
          FROM pg_catalog.pg_operator WHERE low < 16384 AND oid >= 16384
       ) AS stored (owner, kind, name, tree)
 WHERE tree COLLATE "C" ~ $3
UNION ALL
SELECT polrelid, 'read', '', pg_catalog.concat('(', polqual, ' ', polwithcheck, ')')
  FROM pg_catalog.pg_policy WHERE polrelid BETWEEN low AND high
UNION ALL
SELECT oid, 'routine', '', proargdefaults::text
  FROM pg_catalog.pg_proc
 WHERE oid BETWEEN greatest(low, 16384) AND high
   AND proargdefaults::text LIKE ANY (ARRAY['%{FUNCEXPR %', '%{SQLVALUEFUNCTION %'])
