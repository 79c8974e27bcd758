package sql

// These statements read a node's parameters, and who logs in to it.
const (
	// Parameters returns for each parameter its name, value, source, type, unit and default, whether only a
	// restart changes it, and pg_settings.pending_restart.
	Parameters = `SELECT name, coalesce(current_setting(name), ''), source, vartype, coalesce(unit, ''), coalesce(boot_val, ''),
		context = 'postmaster', pending_restart FROM pg_settings`

	// FileParameters returns name and value of each entry in the configuration files, in order, and whether a
	// reload could not apply it.
	FileParameters = `SELECT lower(name), coalesce(setting, ''), error IS NOT NULL FROM pg_file_settings
		WHERE name IS NOT NULL ORDER BY seqno`

	// AccessFiles returns an array with hba_file, ident_file and, if it is in use, hosts_file, and the time of the last reload.
	AccessFiles = `SELECT array(SELECT setting FROM pg_settings WHERE name IN ('hba_file', 'ident_file')
		OR (name = 'hosts_file' AND ` + usesHostsFile + `)), pg_conf_load_time()`

	// usesHostsFile is true if hosts_file, which PostgreSQL 19 has added, may replace the parameters that name certificates.
	usesHostsFile = `coalesce(current_setting('ssl_sni', true)::bool, false)`

	// FileChangeTime returns when file $1 was last changed or replaced, or the year 1970 if it is missing.
	FileChangeTime = `SELECT coalesce((pg_stat_file($1, true)).change, 'epoch')`

	// DifferingParameters lists the parameters that a reload can change, and whose last line in the files is missing or
	// has another text than the server shows. The columns are name, value, source, type and unit; the line's text and
	// file; whether the value came from that line; and whether the session may set the parameter.
	DifferingParameters = `SELECT coalesce(s.name, f.name), coalesce(value, ''), coalesce(source, ''), coalesce(vartype, ''), coalesce(unit, ''),
			coalesce(f.setting, ''), coalesce(f.sourcefile, ''), (f.sourcefile = s.sourcefile AND f.sourceline = s.sourceline) IS TRUE,
			(context = 'user' OR (context = 'superuser' AND current_setting('is_superuser')::bool)) IS TRUE
		FROM pg_settings AS s
		FULL JOIN (SELECT DISTINCT ON (1) lower(name) AS name, setting, sourcefile, sourceline FROM pg_file_settings
			WHERE name IS NOT NULL ORDER BY 1, seqno DESC) AS f ON f.name = lower(s.name)
		CROSS JOIN current_setting(coalesce(s.name, f.name), true) AS value
		WHERE context IS DISTINCT FROM 'postmaster' AND f.setting IS DISTINCT FROM value
			AND (f.name IS NOT NULL OR source = 'configuration file')`

	// ValueOfText returns what parameter $1 shows when it is set to $2. The setting ends with the statement.
	ValueOfText = "SELECT set_config($1, $2, true)"

	// SettingSources returns name, value and source file of the parameters in the array $1.
	SettingSources = "SELECT name, setting, coalesce(sourcefile, '') FROM pg_settings WHERE name = ANY($1)"

	// StartFiles returns hba_file, and an array with the files that the server is known to need for TLS.
	StartFiles = `SELECT coalesce((SELECT setting FROM pg_settings WHERE name = 'hba_file'), ''), array(SELECT setting FROM pg_settings
		WHERE name IN ('ssl_cert_file', 'ssl_key_file', 'ssl_ca_file') AND setting <> '' AND current_setting('ssl')::bool AND NOT ` + usesHostsFile + `)`

	// HBAError returns the first error in the current text of pg_hba.conf, or an empty string. A line that has a type
	// is valid even if it has an error, as a hostssl line does without TLS.
	HBAError = `SELECT coalesce((SELECT 'line ' || line_number || ': ' || coalesce(error, 'invalid entry') FROM pg_hba_file_rules
		WHERE type IS NULL ORDER BY line_number LIMIT 1), '')`

	// FileValues returns name and value of each entry in the configuration files, in order, and whether it is in
	// postgresql.auto.conf.
	FileValues = `SELECT lower(name), coalesce(setting, ''), sourcefile LIKE '%/postgresql.auto.conf' FROM pg_file_settings
		WHERE name IS NOT NULL ORDER BY seqno`

	// MonitorAddresses returns the address at which the node sees this connection, and an array with the
	// addresses of other pgherd processes that monitor the node as the same user.
	MonitorAddresses = `SELECT inet_client_addr(), array(SELECT DISTINCT client_addr FROM pg_stat_activity
		WHERE usename = current_user AND application_name = 'pgherd' AND backend_type = 'client backend'
		  AND client_addr IS NOT NULL AND client_addr IS DISTINCT FROM inet_client_addr())`

	// LoginAccounts returns kind, user, database and an array of the user's roles for the logins that a new node
	// must accept. The kind "monitor" is this connection. "in use" are the others from the addresses of pgherd
	// processes. If there are none, "possible" are those of the other roles, unless this user is a superuser and
	// may thus be the applications' user too.
	LoginAccounts = `
WITH RECURSIVE used AS (
    SELECT DISTINCT a.usename, a.datname FROM pg_stat_activity a
     WHERE a.backend_type = 'client backend' AND a.usename IS NOT NULL AND a.datname IS NOT NULL
       AND a.application_name NOT IN ('pgherd', 'pgherd recovery')
       AND EXISTS (SELECT FROM pg_stat_activity m WHERE m.usename = current_user AND m.application_name IN ('pgherd', 'pgherd recovery')
                      AND m.client_addr IS NOT DISTINCT FROM a.client_addr)
), logins (kind, usename, datname) AS (
    SELECT 'monitor', current_user, current_database()
    UNION ALL
    SELECT 'in use', usename, datname FROM used
    UNION ALL
    (SELECT 'possible', r.rolname, d.datname FROM pg_roles r, pg_database d
      WHERE NOT EXISTS (SELECT FROM used) AND current_setting('is_superuser') = 'off'
        AND r.rolcanlogin AND r.rolname <> current_user AND d.datallowconn AND NOT d.datistemplate
        AND (SELECT count(*) FROM pg_roles) * (SELECT count(*) FROM pg_database) < 100000)
), memberships (usename, role) AS (
    SELECT rolname, oid FROM pg_roles WHERE rolname IN (SELECT usename FROM logins)
    UNION
    SELECT s.usename, m.roleid FROM memberships s JOIN pg_auth_members m ON m.member = s.role
)
SELECT l.kind::text, l.usename::text, l.datname::text, s.roles
  FROM logins l JOIN (SELECT usename, array_agg(pg_get_userbyid(role)::text) AS roles FROM memberships GROUP BY usename) s USING (usename)
 ORDER BY 1, 2, 3`
)
