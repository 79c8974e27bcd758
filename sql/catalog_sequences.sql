-- The objects in a range of OIDs whose code calls currval (function 1575) or lastval (2559).
SELECT oid FROM pg_catalog.pg_proc WHERE oid BETWEEN greatest(low, 16384) AND high AND prosrc ~* 'currval|lastval'
UNION ALL
SELECT owner
  FROM (SELECT adrelid, adbin::text FROM pg_catalog.pg_attrdef
        UNION ALL SELECT conrelid, conbin::text FROM pg_catalog.pg_constraint
        UNION ALL SELECT contypid, conbin::text FROM pg_catalog.pg_constraint
        UNION ALL SELECT oid, typdefaultbin::text FROM pg_catalog.pg_type
        UNION ALL SELECT tgrelid, tgqual::text FROM pg_catalog.pg_trigger
        UNION ALL SELECT polrelid, pg_catalog.concat(polqual, polwithcheck) FROM pg_catalog.pg_policy
        UNION ALL SELECT ev_class, pg_catalog.concat(ev_qual, ev_action) FROM pg_catalog.pg_rewrite
        UNION ALL -- PostgreSQL 13 has no column for BEGIN ATOMIC bodies.
        SELECT oid, pg_catalog.concat(proargdefaults,
                                      CASE prosrc WHEN '' THEN pg_catalog.to_jsonb(p) ->> 'prosqlbody' END)
          FROM pg_catalog.pg_proc p
       ) AS parsed (owner, tree)
 WHERE owner BETWEEN greatest(low, 16384) AND high AND tree LIKE ANY (ARRAY['%:funcid 1575 %', '%:funcid 2559 %'])
