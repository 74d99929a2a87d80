
-- The functions of `sync-daemon restore`. They are part of format 1.

-- Deletes what an unfinished restore has written: documents, and the records of their saved versions.
CREATE FUNCTION sync_restore_clear() RETURNS void LANGUAGE sql AS $$
    TRUNCATE sync_documents, sync_deltas;
    DELETE FROM sync_records WHERE key >= '\x02' AND key < '\x03';
$$;

-- Reserves a database that has no documents, or only those of an unfinished restore.
CREATE FUNCTION sync_restore_begin(attempt bigint) RETURNS void LANGUAGE plpgsql AS $$
DECLARE
    is_unfinished boolean;
BEGIN
    SELECT restoring IS NOT NULL INTO is_unfinished FROM sync_store FOR UPDATE;
    IF NOT is_unfinished AND EXISTS (SELECT FROM sync_documents) THEN
        RAISE EXCEPTION 'it already has documents; create an empty database, and restore into that';
    END IF;
    -- A daemon calls these functions at least once a second. Only a session's last query shows, so look for longer than that.
    FOR sample IN 1..60 LOOP
        IF EXISTS (
            SELECT FROM pg_stat_activity
            WHERE datname = current_database() AND pid <> pg_backend_pid() AND query_start > now() - interval '3 seconds'
                AND query ~ 'sync_(horizon|now|swap|commit)\('
        ) THEN
            RAISE EXCEPTION 'a daemon is using it; stop all daemons of this database first';
        END IF;
        PERFORM pg_sleep(0.025), pg_stat_clear_snapshot();
    END LOOP;
    -- That check cannot see the sessions of other users. So wait for running commits; later ones see the mark.
    LOCK TABLE sync_writers IN EXCLUSIVE MODE;
    IF is_unfinished THEN
        PERFORM sync_restore_clear();
    ELSIF EXISTS (SELECT FROM sync_documents) THEN
        RAISE EXCEPTION 'a daemon is using it; stop all daemons of this database first';
    END IF;
    UPDATE sync_store SET restoring = attempt;
END
$$;

-- Adds documents, each as a snapshot or a tombstone, and records.
CREATE FUNCTION sync_restore_add(
    attempt bigint, names text[], lanes smallint[], kinds smallint[], versions bytea[], bodies bytea[],
    record_keys bytea[], record_values bytea[])
RETURNS void LANGUAGE plpgsql AS $$
DECLARE
    first_position CONSTANT bigint := sync_position(pg_current_xact_id());
BEGIN
    PERFORM FROM sync_store WHERE restoring = attempt FOR UPDATE;
    IF NOT FOUND THEN
        RAISE EXCEPTION 'another restore into it has started';
    END IF;
    INSERT INTO sync_documents (name, lane, kind, seq, bytes, base_seq, base_bytes, base_version, created, changed)
    SELECT name, lane, kind, 1, length(body), 1, length(body), version, first_position + n, first_position + n
    FROM unnest(names, lanes, kinds, versions, bodies) WITH ORDINALITY e (name, lane, kind, version, body, n);
    INSERT INTO sync_deltas SELECT name, 1, 0, '', body FROM unnest(names, bodies) e (name, body) WHERE body <> '';
    INSERT INTO sync_records SELECT * FROM unnest(record_keys, record_values)
    ON CONFLICT (key) DO UPDATE SET value = excluded.value;
END
$$;

-- Accounts for a database that has gone back in time: makes old cursors of the feed unknown, ends all leases, and
-- raises their fencing numbers to the clock's microseconds. The record of the empty name has that floor.
CREATE FUNCTION sync_rewound(lowest_fence bigint DEFAULT 0) RETURNS void LANGUAGE sql AS $$
    SELECT sync_commit_durably();
    UPDATE sync_store SET timeline = ('x' || left(md5(gen_random_uuid()::text), 16))::bit(64)::bigint;
    INSERT INTO sync_records
    SELECT '\x03', greatest(int8send(greatest(lowest_fence, 1000 * sync_now())), (
        SELECT substr(value, 1, 8) FROM sync_records WHERE key >= '\x03' AND key < '\x04' ORDER BY 1 DESC LIMIT 1
    )) || int8send(0::bigint)
    ON CONFLICT (key) DO UPDATE SET value = excluded.value;
    DELETE FROM sync_records WHERE key > '\x03' AND key < '\x04';
$$;

-- Lets daemons use the database, with the restored documents or, without `lowest_fence`, empty again.
CREATE FUNCTION sync_restore_end(attempt bigint, lowest_fence bigint) RETURNS void LANGUAGE plpgsql AS $$
BEGIN
    UPDATE sync_store SET restoring = NULL WHERE restoring = attempt;
    IF NOT FOUND THEN
        RAISE EXCEPTION 'another restore into it has started';
    ELSIF lowest_fence IS NULL THEN
        PERFORM sync_restore_clear();
    ELSE
        PERFORM sync_rewound(lowest_fence);
    END IF;
END
$$;
