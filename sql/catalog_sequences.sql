-- Whether the database has a sequence with CACHE above 1, and no stored code calls currval
-- (function 1575) or lastval (2559).
SELECT CASE WHEN EXISTS (SELECT FROM pg_catalog.pg_sequence WHERE seqcache > 1)
            THEN NOT EXISTS (SELECT FROM pg_catalog.pg_proc WHERE oid >= 16384 AND prosrc ~* 'currval|lastval')
             AND NOT EXISTS (
                 SELECT FROM (SELECT adbin::text FROM pg_catalog.pg_attrdef
                              UNION ALL SELECT conbin::text FROM pg_catalog.pg_constraint
                              UNION ALL SELECT typdefaultbin::text FROM pg_catalog.pg_type
                              UNION ALL SELECT tgqual::text FROM pg_catalog.pg_trigger
                              UNION ALL SELECT pg_catalog.concat(polqual, polwithcheck) FROM pg_catalog.pg_policy
                              UNION ALL SELECT pg_catalog.concat(ev_qual, ev_action) FROM pg_catalog.pg_rewrite WHERE oid >= 16384
                              UNION ALL -- PostgreSQL 13 has no column for BEGIN ATOMIC bodies
                              SELECT pg_catalog.concat(p.proargdefaults, pg_catalog.to_jsonb(p) ->> 'prosqlbody')
                                FROM pg_catalog.pg_proc p WHERE p.oid >= 16384 AND (p.prosrc = '' OR p.pronargdefaults > 0)
                             ) AS parsed (tree)
                  WHERE tree LIKE '%:funcid 1575 %' OR tree LIKE '%:funcid 2559 %')
            ELSE false END
