-- Takes back what default privileges have given other roles on the tables that this transaction has created.
DO $$
DECLARE
    given record;
BEGIN
    FOR given IN
        SELECT DISTINCT c.oid::regclass::text AS relation,
            CASE a.grantee WHEN 0 THEN 'PUBLIC' ELSE a.grantee::regrole::text END AS grantee
        FROM pg_class c, aclexplode(c.relacl) a
        WHERE c.xmin = pg_current_xact_id()::xid AND starts_with(c.relname, 'sync_') AND a.grantee <> c.relowner
    LOOP
        EXECUTE format('REVOKE ALL ON %s FROM %s', given.relation, given.grantee);
    END LOOP;
END $$;
