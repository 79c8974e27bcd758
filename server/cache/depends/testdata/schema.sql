CREATE ROLE ann LOGIN PASSWORD 'ann';
CREATE ROLE auditor BYPASSRLS;
GRANT auditor TO ann;
CREATE SCHEMA other;
GRANT USAGE ON SCHEMA public, other TO PUBLIC;

CREATE TABLE IF NOT EXISTS pgbench_accounts (aid int, bid int, abalance int, filler char(84));
CREATE TYPE mood AS ENUM ('good', 'bad');
CREATE DOMAIN positive AS int CHECK (VALUE > 0);
CREATE DOMAIN past AS timestamptz CHECK (VALUE < now());
CREATE TYPE period AS (since date, length interval);
CREATE TABLE customers (id int PRIMARY KEY, name text, feels mood, tags text[], data jsonb, stay period, seen past);
CREATE TABLE orders (id int8, customer int, amount numeric(10, 2), at timestamptz, note varchar(20), items positive);
CREATE TABLE other.orders (id int);
CREATE TABLE members (name name, tenant int);
CREATE VIEW totals AS SELECT name, sum(amount) FROM customers c JOIN orders o ON c.id = customer GROUP BY 1;
CREATE VIEW top AS SELECT * FROM totals ORDER BY 2 DESC LIMIT 3;
CREATE VIEW recent AS SELECT * FROM orders WHERE at > now() - interval '1 day';
CREATE VIEW locking AS SELECT * FROM orders FOR SHARE;
CREATE MATERIALIZED VIEW summary AS SELECT count(*), now() FROM orders;

CREATE TABLE events (id int, day date) PARTITION BY RANGE (id);
CREATE TABLE events_1 PARTITION OF events FOR VALUES FROM (0) TO (10);
CREATE TABLE events_2 PARTITION OF events FOR VALUES FROM (10) TO (20) PARTITION BY LIST (day);
CREATE TABLE events_2_rest PARTITION OF events_2 DEFAULT;
CREATE TABLE parent (id int);
CREATE TABLE child () INHERITS (parent);
CREATE TABLE mixed (id int);
CREATE UNLOGGED TABLE scratch () INHERITS (mixed);
CREATE SEQUENCE counter;
CREATE FOREIGN DATA WRAPPER nothing;
CREATE SERVER nowhere FOREIGN DATA WRAPPER nothing;
CREATE FOREIGN TABLE remote (id int) SERVER nowhere;
CREATE ACCESS METHOD heap2 TYPE TABLE HANDLER heap_tableam_handler;
CREATE TABLE exotic (id int) USING heap2;
CREATE TABLE "é" ("é" int);

CREATE TABLE documents (tenant int, body text);
ALTER TABLE documents ENABLE ROW LEVEL SECURITY;
CREATE POLICY own ON documents USING (tenant = current_setting('App.Tenant', true)::int
  OR tenant IN (SELECT tenant FROM members WHERE name = current_user));
CREATE TABLE offers (expires date);
ALTER TABLE offers ENABLE ROW LEVEL SECURITY;
CREATE POLICY valid ON offers USING (expires > current_date);
CREATE VIEW all_offers AS SELECT * FROM offers;

CREATE FUNCTION spent(OUT total numeric, who int, int = 1) STABLE LANGUAGE sql
  AS 'SELECT sum(amount) * $2 FROM orders WHERE customer = who OR customer = spent.who; ';
CREATE FUNCTION nested() RETURNS SETOF members STABLE LANGUAGE sql AS 'SELECT * FROM members WHERE spent(tenant) > 0 -- comment';
CREATE FUNCTION factorial_of(n int) RETURNS int IMMUTABLE LANGUAGE sql AS 'SELECT CASE WHEN n < 2 THEN 1 ELSE n * factorial_of(n - 1) END';
CREATE FUNCTION lying() RETURNS numeric IMMUTABLE LANGUAGE sql AS 'SELECT spent(1)';
CREATE FUNCTION by_default(at timestamptz = now()) RETURNS timestamptz STABLE LANGUAGE sql AS 'SELECT at';
CREATE FUNCTION this_day() RETURNS date STABLE LANGUAGE sql AS $$SELECT 'today'::date$$;
CREATE FUNCTION as_past(timestamptz) RETURNS past STABLE LANGUAGE sql AS 'SELECT $1';
CREATE FUNCTION two() RETURNS int STABLE LANGUAGE sql AS 'SELECT 1; SELECT 2';
CREATE FUNCTION unlabeled() RETURNS int LANGUAGE sql AS 'SELECT 1';
CREATE FUNCTION definer() RETURNS int STABLE SECURITY DEFINER LANGUAGE sql AS 'SELECT 1';
CREATE FUNCTION elsewhere() RETURNS int8 STABLE SET search_path = other LANGUAGE sql AS 'SELECT count(*) FROM orders';
CREATE FUNCTION anything(anyelement) RETURNS text STABLE LANGUAGE sql AS 'SELECT $1::text';
CREATE FUNCTION hidden("a b" int) RETURNS text STABLE LANGUAGE sql AS 'SELECT "a b"::text FROM members AS "a b"';
CREATE FUNCTION setting(text) RETURNS text STABLE LANGUAGE sql AS 'SELECT current_setting($1)';
-- An analysis would fail if it called this function, as the planner does.
CREATE FUNCTION raises(int, int) RETURNS int IMMUTABLE LANGUAGE plpgsql AS $$BEGIN RAISE 'called'; END$$;
CREATE OPERATOR ### (LEFTARG = int, RIGHTARG = int, FUNCTION = raises);
CREATE AGGREGATE total(int) (SFUNC = int4pl, STYPE = int);
CREATE DOMAIN checked AS int CHECK (raises(VALUE, 1) > 0);

CREATE TYPE color AS ENUM ('red');
CREATE FUNCTION color_json(color) RETURNS json IMMUTABLE LANGUAGE plpgsql AS $$BEGIN RETURN to_json(random()); END$$;
CREATE CAST (color AS json) WITH FUNCTION color_json;
CREATE FUNCTION circle_size(circle) RETURNS int2 LANGUAGE sql AS 'SELECT random()::int2';
CREATE CAST (circle AS int2) WITH FUNCTION circle_size AS ASSIGNMENT;
CREATE FUNCTION converted(circle) RETURNS int2 STABLE LANGUAGE sql AS 'SELECT $1';
CREATE TYPE span AS RANGE (SUBTYPE = float8);
CREATE TABLE odd (id int, c color, s span, r regclass, z timetz);
CREATE FUNCTION line_compare(line, line) RETURNS int IMMUTABLE LANGUAGE sql AS 'SELECT 0';
CREATE OPERATOR CLASS line_order DEFAULT FOR TYPE line USING btree AS OPERATOR 3 =, FUNCTION 1 line_compare(line, line);
CREATE FUNCTION box_compare(box, box) RETURNS int IMMUTABLE LANGUAGE sql AS 'SELECT 0';
CREATE OPERATOR CLASS box_order FOR TYPE box USING btree AS OPERATOR 1 <, OPERATOR 3 =, FUNCTION 1 box_compare(box, box);

-- These must not be mistaken for the objects in pg_catalog, whatever the search_path is.
CREATE FUNCTION other.lower(text) RETURNS text STABLE LANGUAGE sql AS 'SELECT random()::text';
CREATE VIEW other.pg_inherits AS SELECT * FROM pg_inherits WHERE false;

GRANT SELECT ON ALL TABLES IN SCHEMA public, other TO PUBLIC;
