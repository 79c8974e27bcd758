-- Whether the server log or pgaudit may record the SQL of statements, including the values in it.
SELECT EXISTS (SELECT FROM (SELECT name || '=' || pg_catalog.current_setting(name)
                              FROM pg_catalog.unnest('{log_statement,log_min_duration_statement}'::text[]) AS name
                             UNION ALL
                            SELECT pg_catalog.unnest(setconfig)
                              FROM pg_catalog.pg_db_role_setting
                             WHERE setdatabase IN (0, (SELECT oid FROM pg_catalog.pg_database WHERE datname = pg_catalog.current_database()))
                           ) AS settings (setting)
                WHERE setting ~* '^(log_statement=(mod|all)|log_min_duration_statement=0[a-z ]*|pgaudit\.log=.*)$')
    OR pg_catalog.current_setting('pgaudit.log', true) IS NOT NULL
