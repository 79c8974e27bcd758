-- A legal schema in which the text of a statement does not show what the statement does.
-- TestRandomTransactions uses it. Each session is one tenant and changes only its own rows.
CREATE FUNCTION me() RETURNS int LANGUAGE sql STABLE AS $$ SELECT current_setting('app.tenant')::int $$;

-- Reads that write.
CREATE TABLE jobs (tenant int DEFAULT me(), n int);
CREATE FUNCTION add_job() RETURNS int LANGUAGE sql VOLATILE AS 'INSERT INTO jobs (n) VALUES (0) RETURNING n';
CREATE FUNCTION quote() RETURNS int LANGUAGE plpgsql STABLE AS 'BEGIN RETURN add_job(); END';
CREATE VIEW next_job AS SELECT add_job() AS n;
CREATE FUNCTION is_logged(int, int) RETURNS bool LANGUAGE sql VOLATILE AS 'SELECT add_job() = 0';
CREATE OPERATOR ### (LEFTARG = int, RIGHTARG = int, FUNCTION = is_logged);
CREATE TABLE items (id int PRIMARY KEY, name text);
INSERT INTO items SELECT n, 'item ' || n FROM generate_series(1, 3) n;
CREATE TABLE watched AS SELECT 1 AS id;
ALTER TABLE watched ENABLE ROW LEVEL SECURITY;
CREATE POLICY audit ON watched USING (add_job() = 0);

-- A constraint that fails at COMMIT.
CREATE TABLE seats (tenant int DEFAULT me(), seat int, UNIQUE (tenant, seat) DEFERRABLE INITIALLY DEFERRED);
CREATE FUNCTION book() RETURNS int LANGUAGE sql VOLATILE AS 'INSERT INTO seats (seat) VALUES (1) RETURNING seat';
CREATE VIEW booking AS SELECT book() AS seat;

-- State that belongs to the transaction.
CREATE VIEW cutoff AS SELECT now() AS at;
CREATE VIEW sql_cutoff AS SELECT CURRENT_TIMESTAMP AS at;
CREATE FUNCTION started() RETURNS timestamptz LANGUAGE sql STABLE AS 'SELECT now()';
CREATE FUNCTION open_items() RETURNS refcursor LANGUAGE plpgsql STABLE AS $$
DECLARE c refcursor := 'c'; BEGIN OPEN c FOR SELECT id FROM items ORDER BY id; RETURN c; END $$;

-- A rule that returns rows.
CREATE VIEW readings AS SELECT n FROM jobs;
CREATE RULE added AS ON INSERT TO readings DO INSTEAD SELECT add_job() + NEW.n;

-- A function that is labelled IMMUTABLE and is not.
CREATE FUNCTION this_tenant() RETURNS int LANGUAGE sql IMMUTABLE AS $$ SELECT current_setting('app.tenant')::int $$;
CREATE TABLE letters (id int PRIMARY KEY, tenant int);
INSERT INTO letters SELECT n, n FROM generate_series(1, 4) n;
ALTER TABLE letters ENABLE ROW LEVEL SECURITY;
CREATE POLICY own ON letters USING (tenant = this_tenant());
CREATE FUNCTION my_letter() RETURNS int LANGUAGE plpgsql STABLE AS 'BEGIN RETURN (SELECT id FROM letters); END';
CREATE TABLE stamps (tenant int DEFAULT this_tenant(), author int DEFAULT me(), n int);
CREATE FUNCTION stamp() RETURNS trigger LANGUAGE plpgsql AS 'BEGIN INSERT INTO stamps (n) VALUES (-1); RETURN NEW; END';
CREATE TABLE stamped (n int);
CREATE TRIGGER stamp BEFORE INSERT ON stamped FOR EACH ROW EXECUTE FUNCTION stamp();

-- Sequences.
CREATE TABLE orders (id serial, tenant int DEFAULT me());
CREATE TABLE tickets (id int GENERATED ALWAYS AS IDENTITY (START 1000000), tenant int DEFAULT me());
CREATE TABLE order_lines (order_id bigint DEFAULT currval('orders_id_seq'), tenant int DEFAULT me());
CREATE FUNCTION last_insert_id() RETURNS bigint LANGUAGE sql STABLE AS 'SELECT lastval()';
CREATE FUNCTION highest_order() RETURNS bigint LANGUAGE sql STABLE AS 'SELECT last_value FROM orders_id_seq';

GRANT ALL ON ALL TABLES IN SCHEMA public TO PUBLIC;
GRANT ALL ON ALL SEQUENCES IN SCHEMA public TO PUBLIC;
