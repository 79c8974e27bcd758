-- The functions of Pgpool-II's extension pgpool_recovery 1.4, implemented without C. If CREATE
-- EXTENSION is not available, run this file directly with psql --single-transaction -f.
--
-- The functions run operating system commands as the server's owner, so they are locked down. Only
-- superusers and roles that have been granted EXECUTE may call them. They run only files that are
-- directly in the data directory. Each argument reaches the script as one word, whatever it contains.
-- No setting that the caller controls affects them: neither search_path, nor
-- standard_conforming_strings, nor a session's pgpool.pg_ctl.

CREATE SCHEMA pgherd_recovery;

-- Quotes each word for the shell. chr(39) is ' and chr(92) is \, because the meaning of literals would
-- depend on standard_conforming_strings.
CREATE FUNCTION pgherd_recovery.shell_words(VARIADIC words text[]) RETURNS text
LANGUAGE sql IMMUTABLE STRICT SET search_path = pg_catalog, pg_temp
AS $$
    SELECT string_agg(chr(39) || replace(word, chr(39), chr(39) || chr(92) || chr(39) || chr(39)) || chr(39), ' ' ORDER BY n)
      FROM unnest(words) WITH ORDINALITY AS w (word, n)
$$;

-- Runs a shell command. COPY TO needs no table, so a caller cannot substitute one. It sends no rows.
CREATE FUNCTION pgherd_recovery.run(command text) RETURNS void
LANGUAGE plpgsql STRICT SET search_path = pg_catalog, pg_temp
AS $$
BEGIN
    EXECUTE format('COPY (SELECT 1 WHERE false) TO PROGRAM %L', command);
END
$$;

-- Wraps a command so that it runs in the background. The shell is in the backend's process group, which
-- is signaled when the server stops. That can happen before the shell has exited and does not mean that
-- the command failed, so the shell traps the signals. setsid gives the command its own session and
-- process group.
CREATE FUNCTION pgherd_recovery.in_background(command text) RETURNS text
LANGUAGE sql IMMUTABLE STRICT SET search_path = pg_catalog, pg_temp
AS $$
    SELECT 'trap : INT TERM QUIT; setsid ' || command || ' </dev/null >/dev/null 2>&1 &'
$$;

-- Runs a script in the data directory. The script's output goes to the server log.
CREATE FUNCTION pgherd_recovery.run_script(caller text, script text, VARIADIC arguments text[]) RETURNS boolean
LANGUAGE plpgsql STRICT SET search_path = pg_catalog, pg_temp
AS $$
DECLARE
    file text := current_setting('data_directory') || '/' || script;
    reason text;
BEGIN
    IF script IN ('', '.', '..') OR strpos(script, '/') > 0 THEN
        RAISE EXCEPTION '% failed', caller USING ERRCODE = 'invalid_parameter_value',
            DETAIL = format('"%s" is not the name of a file in the data directory.', script),
            HINT = 'Put the script in the data directory, and specify its name without a path.';
    END IF;
    IF NOT EXISTS (SELECT FROM pg_stat_file(file, true) AS f WHERE NOT f.isdir) THEN
        RAISE EXCEPTION '% failed', caller USING ERRCODE = 'undefined_file',
            DETAIL = format('File "%s" does not exist.', file),
            HINT = 'Put the script in the data directory of this server, and make it executable by the directory owner.';
    END IF;
    BEGIN
        PERFORM pgherd_recovery.run(pgherd_recovery.shell_words(VARIADIC file || arguments) || ' </dev/null');
    EXCEPTION WHEN external_routine_exception THEN
        GET STACKED DIAGNOSTICS reason = PG_EXCEPTION_DETAIL;
        RAISE EXCEPTION '% failed', caller USING ERRCODE = 'external_routine_exception',
            DETAIL = format('%s: %s', file, reason),
            HINT = 'See the log of this server for the output of the script.';
    END;
    RETURN true;
END
$$;

CREATE FUNCTION pgpool_recovery(script_name text, remote_host text, remote_data_directory text) RETURNS boolean
LANGUAGE sql STRICT SECURITY DEFINER SET search_path = pg_catalog, pg_temp
AS $$
    SELECT pgherd_recovery.run_script('pgpool_recovery', script_name, current_setting('data_directory'),
                                      remote_host, remote_data_directory)
$$;

CREATE FUNCTION pgpool_recovery(script_name text, remote_host text, remote_data_directory text, primary_port text) RETURNS boolean
LANGUAGE sql STRICT SECURITY DEFINER SET search_path = pg_catalog, pg_temp
AS $$
    SELECT pgherd_recovery.run_script('pgpool_recovery', script_name, current_setting('data_directory'),
                                      remote_host, remote_data_directory, primary_port)
$$;

CREATE FUNCTION pgpool_recovery(script_name text, remote_host text, remote_data_directory text, primary_port text,
                                remote_node integer) RETURNS boolean
LANGUAGE sql STRICT SECURITY DEFINER SET search_path = pg_catalog, pg_temp
AS $$
    SELECT pgherd_recovery.run_script('pgpool_recovery', script_name, current_setting('data_directory'),
                                      remote_host, remote_data_directory, primary_port, remote_node::text)
$$;

CREATE FUNCTION pgpool_recovery(script_name text, remote_host text, remote_data_directory text, primary_port text,
                                remote_node integer, remote_port text) RETURNS boolean
LANGUAGE sql STRICT SECURITY DEFINER SET search_path = pg_catalog, pg_temp
AS $$
    SELECT pgherd_recovery.run_script('pgpool_recovery', script_name, current_setting('data_directory'),
                                      remote_host, remote_data_directory, primary_port, remote_node::text, remote_port)
$$;

CREATE FUNCTION pgpool_recovery(script_name text, remote_host text, remote_data_directory text, primary_port text,
                                remote_node integer, remote_port text, primary_host text) RETURNS boolean
LANGUAGE sql STRICT SECURITY DEFINER SET search_path = pg_catalog, pg_temp
AS $$
    SELECT pgherd_recovery.run_script('pgpool_recovery', script_name, current_setting('data_directory'),
                                      remote_host, remote_data_directory, primary_port, remote_node::text, remote_port, primary_host)
$$;

CREATE FUNCTION pgpool_remote_start(remote_host text, remote_data_directory text) RETURNS boolean
LANGUAGE sql STRICT SECURITY DEFINER SET search_path = pg_catalog, pg_temp
AS $$
    SELECT pgherd_recovery.run_script('pgpool_remote_start', 'pgpool_remote_start', remote_host, remote_data_directory)
$$;

-- Runs pg_ctl for this server in the background; true means only that it was started. The program is
-- pgpool.pg_ctl from the configuration files, or else the server's own pg_ctl. It runs in its own
-- session, so it survives when a stop terminates the backend.
--
-- The action status is different: the second argument is a data directory on this host, or an empty string
-- for this server's, and the result says whether a server runs there.
CREATE FUNCTION pgpool_pgctl(action text, stop_mode text) RETURNS boolean
LANGUAGE plpgsql STRICT SECURITY DEFINER SET search_path = pg_catalog, pg_temp
AS $$
DECLARE
    program text := coalesce(
        (SELECT f.setting FROM pg_file_settings AS f WHERE lower(f.name) = 'pgpool.pg_ctl' ORDER BY f.seqno DESC LIMIT 1),
        (SELECT c.setting || '/pg_ctl' FROM pg_config AS c WHERE c.name = 'BINDIR'));
    words text[] := ARRAY[program, action, '-D', current_setting('data_directory')];
BEGIN
    IF action = 'status' THEN
        words := ARRAY[program, action, '-D', coalesce(nullif(stop_mode, ''), current_setting('data_directory'))];
        -- pg_ctl exits with 3 if no server runs, and with 4 if there is no data directory. COPY reports only
        -- success or failure, so the first call raises the other errors, and the second one gives the answer.
        PERFORM pgherd_recovery.run(pgherd_recovery.shell_words(VARIADIC words) || ' >/dev/null 2>&1; case $? in 0|3|4) ;; *) exit 1; esac');
        BEGIN
            PERFORM pgherd_recovery.run(pgherd_recovery.shell_words(VARIADIC words) || ' >/dev/null 2>&1');
        EXCEPTION WHEN external_routine_exception THEN
            RETURN false;
        END;
        RETURN true;
    END IF;
    IF action NOT IN ('start', 'stop', 'restart', 'reload', 'promote') THEN
        RAISE EXCEPTION 'pgpool_pgctl failed' USING ERRCODE = 'invalid_parameter_value',
            DETAIL = format('"%s" is not a valid action.', action), HINT = 'Valid actions are start, stop, restart, reload, promote and status.';
    END IF;
    IF stop_mode NOT IN ('', 'smart', 'fast', 'immediate') THEN
        RAISE EXCEPTION 'pgpool_pgctl failed' USING ERRCODE = 'invalid_parameter_value',
            DETAIL = format('"%s" is not a valid stop mode.', stop_mode), HINT = 'Valid stop modes are smart, fast, immediate and an empty string.';
    END IF;
    IF stop_mode <> '' THEN
        words := words || ARRAY['-m', stop_mode];
    END IF;
    PERFORM pgherd_recovery.run(pgherd_recovery.in_background(pgherd_recovery.shell_words(VARIADIC words)));
    RETURN true;
END
$$;

-- Switches to a new WAL segment, waits until the previous one is in the archive directory, and returns
-- its path there.
CREATE FUNCTION pgpool_switch_xlog(archive_dir text) RETURNS text
LANGUAGE plpgsql STRICT SECURITY DEFINER SET search_path = pg_catalog, pg_temp
AS $$
DECLARE
    file text;
    size bigint;
BEGIN
    PERFORM pg_stat_file(archive_dir); -- Raises an error if the directory is not accessible.
    file := archive_dir || '/' || pg_walfile_name(pg_switch_wal());
    LOOP
        size := (SELECT f.size FROM pg_stat_file(file, true) AS f);
        EXIT WHEN size > 0 AND size % (1024 * 1024) = 0;
        PERFORM pg_sleep(0.1);
    END LOOP;
    RETURN file;
END
$$;

REVOKE ALL ON SCHEMA pgherd_recovery FROM PUBLIC;
REVOKE ALL ON ALL FUNCTIONS IN SCHEMA pgherd_recovery FROM PUBLIC;
REVOKE ALL ON FUNCTION pgpool_recovery(text, text, text) FROM PUBLIC;
REVOKE ALL ON FUNCTION pgpool_recovery(text, text, text, text) FROM PUBLIC;
REVOKE ALL ON FUNCTION pgpool_recovery(text, text, text, text, integer) FROM PUBLIC;
REVOKE ALL ON FUNCTION pgpool_recovery(text, text, text, text, integer, text) FROM PUBLIC;
REVOKE ALL ON FUNCTION pgpool_recovery(text, text, text, text, integer, text, text) FROM PUBLIC;
REVOKE ALL ON FUNCTION pgpool_remote_start(text, text) FROM PUBLIC;
REVOKE ALL ON FUNCTION pgpool_pgctl(text, text) FROM PUBLIC;
REVOKE ALL ON FUNCTION pgpool_switch_xlog(text) FROM PUBLIC;
