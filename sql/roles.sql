-- The roles with the given names. $1 has the names in ASCII, and $2 the others as bytes, which need not be
-- valid in the database's encoding. Memberships are as in pg_hba.conf: inheritance does not matter, and a
-- superuser is not a member of every role.
SELECT namesend(r.rolname),
       NOT r.rolcanlogin,
       (extract(epoch FROM r.rolvaliduntil) - extract(epoch FROM now()))::float8,
       concat_ws(' ', r.oid, %s),
       CASE WHEN $3 THEN ARRAY(WITH RECURSIVE member(oid) AS (
                 SELECT r.oid
                  UNION
                 SELECT m.roleid FROM pg_auth_members m JOIN member ON m.member = member.oid)
             SELECT pg_get_userbyid(oid)::text FROM member) END
  FROM (SELECT oid, rolname, rolcanlogin, rolvaliduntil FROM pg_roles WHERE rolname = ANY ($1::text[]::name[])
         UNION ALL
        SELECT oid, rolname, rolcanlogin, rolvaliduntil FROM pg_roles
         WHERE cardinality($2::bytea[]) > 0 AND namesend(rolname) IN (SELECT unnest($2::bytea[]))) r
