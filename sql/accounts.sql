-- Everything that determines how a new connection is treated: the role, its rights to log in and to
-- connect, its memberships, the settings of the role and database, and the libraries that it loads. The rest
-- of a configuration reload reaches the open connections too, so it calls only for a test login.
-- The names are bytes, because one that is invalid in the database's encoding must not fail the query for
-- the others. Only a name in ASCII, which the escape format leaves unchanged, can be found by the index.
SELECT pg_catalog.concat_ws(' ', r.oid, r.rolcanlogin, r.rolsuper, d.oid, d.datallowconn,
       pg_catalog.has_database_privilege(r.oid, d.oid, 'CONNECT'), pg_catalog.current_setting('local_preload_libraries'),
       CASE WHEN pg_catalog.pg_has_role('pg_read_all_settings', 'USAGE') THEN pg_catalog.current_setting('session_preload_libraries') END,
       (SELECT pg_catalog.string_agg(m.roleid::pg_catalog.text, ',' ORDER BY m.roleid) FROM pg_catalog.pg_auth_members m WHERE m.member = r.oid),
       (SELECT pg_catalog.string_agg(pg_catalog.concat_ws(' ', s.setdatabase, s.setrole, s.setconfig), ' ' ORDER BY s.setdatabase, s.setrole)
          FROM pg_catalog.pg_db_role_setting s WHERE s.setdatabase IN (0, d.oid) AND s.setrole IN (0, r.oid))),
       pg_catalog.concat_ws(' ', r.rolvaliduntil, r.rolvaliduntil < pg_catalog.now(), pg_catalog.pg_conf_load_time(), %s),
       coalesce(r.rolconnlimit = 0 AND NOT r.rolsuper, false),
       coalesce(d.datconnlimit = 0 AND NOT r.rolsuper, false),
       r.oid IS NULL, d.oid IS NULL
  FROM ROWS FROM (pg_catalog.unnest($1::pg_catalog.bytea[]), pg_catalog.unnest($2::pg_catalog.bytea[])) WITH ORDINALITY AS a(datname, rolname, at)
  LEFT JOIN pg_catalog.pg_roles r ON r.rolname = CASE
       WHEN pg_catalog.length(pg_catalog.encode(a.rolname, 'escape')) = pg_catalog.length(a.rolname) THEN pg_catalog.encode(a.rolname, 'escape')::pg_catalog.name
       ELSE (SELECT n.rolname FROM pg_catalog.pg_roles n WHERE pg_catalog.namesend(n.rolname) = pg_catalog.substr(a.rolname, 1, 63)) END
  LEFT JOIN pg_catalog.pg_database d ON d.datname = CASE
       WHEN pg_catalog.length(pg_catalog.encode(a.datname, 'escape')) = pg_catalog.length(a.datname) THEN pg_catalog.encode(a.datname, 'escape')::pg_catalog.name
       ELSE (SELECT n.datname FROM pg_catalog.pg_database n WHERE pg_catalog.namesend(n.datname) = pg_catalog.substr(a.datname, 1, 63)) END
 ORDER BY a.at
