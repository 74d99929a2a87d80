-- The part of format 2 that notices a database that has moved or gone back in time.
--
-- An epoch is a stretch of the store's history in one place and in one run of the server. A restart cannot be told from
-- a restored snapshot, a clone or a promoted standby, so each of them starts a new epoch. Daemons name their epoch in
-- every statement, and compare what they have with the database when it has ended.

DO $$
BEGIN
    IF (SELECT format FROM sync_store) <> 1 THEN
        RAISE EXCEPTION 'another daemon has migrated the tables';
    END IF;
END
$$;

-- A dump that is being loaded gets its primary keys after its rows.
CREATE OR REPLACE FUNCTION sync_check_loaded() RETURNS void LANGUAGE plpgsql AS $$
BEGIN
    IF 4 > (
        SELECT count(*) FROM pg_index WHERE indisprimary AND indrelid = ANY (
            ARRAY['sync_documents', 'sync_deltas', 'sync_records', 'sync_writers']::regclass[])
    ) THEN
        RAISE EXCEPTION 'its tables lack their primary keys; wait until the dump has been loaded';
    END IF;
END
$$;
SELECT sync_check_loaded();

-- Waits for the commits of running daemons of format 1.
LOCK TABLE sync_writers, sync_documents;
UPDATE sync_store SET format = 2;

-- A dump of format 1 that is restored over format 2 replaces only what it has. The other tables are stale then. Their
-- names are qualified, because a later schema of the search path may have a store of its own.
DO $$
BEGIN
    PERFORM set_config('sync.was_restored', (to_regclass(format('%I.sync_epochs', current_schema())) IS NOT NULL)::text, true);
    EXECUTE format(
        'DROP VIEW IF EXISTS %1$I.sync_epoch; DROP TABLE IF EXISTS %1$I.sync_epochs, %1$I.sync_names, %1$I.sync_fences',
        current_schema());
END
$$;

CREATE OR REPLACE FUNCTION sync_random() RETURNS bigint LANGUAGE sql AS $$
    SELECT ('x' || left(md5(gen_random_uuid()::text), 16))::bit(64)::bigint
$$;

CREATE OR REPLACE FUNCTION sync_database() RETURNS oid LANGUAGE plpgsql STABLE AS $$
BEGIN
    RETURN (SELECT oid FROM pg_database WHERE datname = current_database());
END
$$;

-- The row of the present epoch is never updated, so its `xmin` differs from `created_by` only if it was copied.
CREATE TABLE sync_epochs (
    id bigint PRIMARY KEY,
    -- What cursors of the change feed call it. This is the id, except in the first epoch, which keeps that of format 1.
    timeline bigint NOT NULL,
    -- Authenticates messages on the bus.
    bus_key uuid NOT NULL DEFAULT gen_random_uuid(),
    server_start timestamptz NOT NULL DEFAULT pg_postmaster_start_time(),
    database oid NOT NULL DEFAULT sync_database(),
    created_by xid NOT NULL DEFAULT pg_current_xact_id()::xid,
    -- Once it has ended: the highest position that its cursors may have reached.
    last_position bigint,
    began_at timestamptz NOT NULL DEFAULT now()
);
UPDATE sync_store SET timeline = sync_random() WHERE timeline IS NULL;
INSERT INTO sync_epochs (id, timeline) SELECT sync_random(), timeline FROM sync_store;

-- The epoch that has not been ended, unless the tables are a copy.
CREATE VIEW sync_epoch AS
SELECT id, timeline, bus_key, server_start = pg_postmaster_start_time() AS is_running FROM sync_epochs
WHERE last_position IS NULL AND xmin = created_by AND database = sync_database();

-- Fails unless this is the present epoch. Its row outlasts the restore of a dump of format 1.
CREATE OR REPLACE FUNCTION sync_expect(epoch bigint) RETURNS boolean LANGUAGE plpgsql STABLE AS $$
BEGIN
    IF NOT EXISTS (SELECT FROM sync_epoch e, sync_store s WHERE e.id = epoch AND e.is_running AND s.format > 1) THEN
        RAISE EXCEPTION 'it was restarted, restored or replaced' USING ERRCODE = 'SY002';
    END IF;
    RETURN true;
END
$$;

-- Starts an epoch, assuming that the end of the last one may be missing. Cursors that are beyond the last change here
-- become unknown. Leases stay, but new fencing numbers start at the clock's microseconds, above any that were lost. The
-- records with empty names have that floor, for the leases of users and for those of daemons.
CREATE OR REPLACE FUNCTION sync_begin_epoch(lowest_fence bigint) RETURNS void LANGUAGE plpgsql AS $$
DECLARE
    epoch CONSTANT bigint := sync_random();
    last_change bigint;
    ahead bigint;
    above_all bigint;
BEGIN
    PERFORM sync_commit_durably();
    UPDATE sync_store SET timeline = epoch;
    SELECT coalesce(max(changed), 0) INTO last_change FROM sync_documents;
    UPDATE sync_epochs SET last_position = last_change WHERE last_position IS NULL;
    DELETE FROM sync_epochs WHERE id IN (SELECT id FROM sync_epochs ORDER BY began_at DESC OFFSET 1000);
    INSERT INTO sync_epochs (id, timeline) VALUES (epoch, epoch);
    ahead := last_change - sync_position(pg_snapshot_xmax(pg_current_snapshot()));
    IF ahead >= 0 THEN
        UPDATE sync_store SET xid_offset = xid_offset + (ahead >> 16) + 2;
    END IF;
    -- The margin covers a clock that is behind that of the last server.
    SELECT max(least(('x' || encode(substr(value, 1, 8), 'hex'))::bit(64)::bigint, 1::bigint << 62)) + 1000000
    INTO above_all FROM sync_records WHERE key >= '\x03' AND key < '\x05';
    INSERT INTO sync_records
    SELECT key, int8send(greatest(lowest_fence, 1000 * sync_now(), above_all)) || int8send(0::bigint)
    FROM unnest(ARRAY['\x03', '\x04']::bytea[]) key
    ON CONFLICT (key) DO UPDATE SET value = excluded.value;
END
$$;

-- A second copy of the last fencing number of each lease, which keeps it from repeating if the lease's record is lost.
CREATE TABLE sync_fences (key bytea PRIMARY KEY, last_fence bytea NOT NULL);
INSERT INTO sync_fences SELECT key, substr(value, 1, 8) FROM sync_records WHERE key > '\x03' AND key < '\x04';

-- Ends the leases and the cursors of all earlier epochs, because commits are known to be lost.
CREATE OR REPLACE FUNCTION sync_distrust_past() RETURNS void LANGUAGE sql AS $$
    UPDATE sync_epochs SET last_position = 0 WHERE last_position > 0;
    DELETE FROM sync_records WHERE key > '\x03' AND key < '\x04'
        AND substr(value, 1, 8) <= (SELECT substr(value, 1, 8) FROM sync_records WHERE key = '\x03');
    DELETE FROM sync_fences WHERE last_fence <= (SELECT substr(value, 1, 8) FROM sync_records WHERE key = '\x03');
$$;

-- Declares that the database has gone back in time.
CREATE OR REPLACE FUNCTION sync_rewound(lowest_fence bigint DEFAULT 0) RETURNS void LANGUAGE sql AS $$
    SELECT sync_begin_epoch(lowest_fence);
    SELECT sync_distrust_past();
$$;

SELECT sync_rewound() WHERE current_setting('sync.was_restored')::boolean;

DROP FUNCTION sync_open;

-- Runs when a daemon starts, and when its epoch has ended. The daemon says what it knows: the schema and the store that
-- it uses, its epoch, whether it has missed a commit in that, its last confirmed batch, and its last granted lease.
CREATE OR REPLACE FUNCTION sync_join(
    home text, known_store bigint, known_epoch bigint, misses_commit boolean,
    writer_id bigint, confirmed_batch bigint, lease_key bytea, lease_fence bytea,
    OUT store_id bigint, OUT epoch_id bigint, OUT feed_timeline bigint, OUT epoch_key bytea,
    OUT earlier_timelines bigint[], OUT last_positions bigint[], OUT has_gone_back boolean, OUT feed_end bigint)
LANGUAGE plpgsql AS $$
DECLARE
    present sync_epoch;
BEGIN
    PERFORM sync_commit_durably();
    IF to_regclass(quote_ident(home) || '.sync_store') IS DISTINCT FROM 'sync_store'::regclass THEN
        RAISE EXCEPTION 'the schema % no longer has the tables of the store', home;
    END IF;
    PERFORM sync_check_loaded();
    SELECT id INTO store_id FROM sync_store FOR UPDATE;
    IF NOT FOUND THEN
        RAISE EXCEPTION 'the table sync_store has lost its row';
    END IF;
    PERFORM sync_check_restored();
    IF known_store IS NOT NULL AND known_store IS DISTINCT FROM store_id THEN
        RAISE EXCEPTION 'it now holds another store; restart this daemon to use that one';
    ELSIF store_id IS NULL THEN
        UPDATE sync_store SET id = sync_random() RETURNING id INTO store_id;
    END IF;

    has_gone_back := misses_commit
        OR confirmed_batch > (SELECT coalesce(max(batch), 0) FROM sync_writers WHERE id = writer_id)
        OR lease_key IS NOT NULL
            AND NOT EXISTS (SELECT FROM sync_records WHERE key = lease_key AND substr(value, 1, 8) >= lease_fence);
    SELECT * INTO present FROM sync_epoch;
    IF NOT FOUND OR NOT present.is_running OR has_gone_back AND present.id = known_epoch
        -- A dump of format 1 has no epoch, but may have positions that this server has not reached.
        OR (SELECT max(changed) FROM sync_documents) >= sync_position(pg_snapshot_xmax(pg_current_snapshot()))
    THEN
        PERFORM sync_begin_epoch(0);
    END IF;
    IF has_gone_back OR present.id IS NULL THEN
        PERFORM sync_distrust_past();
    END IF;

    DELETE FROM sync_writers WHERE committed_at < now() - interval '30 days';
    SELECT id, timeline, uuid_send(bus_key) INTO epoch_id, feed_timeline, epoch_key FROM sync_epoch;
    SELECT coalesce(array_agg(timeline), '{}'), coalesce(array_agg(last_position), '{}')
    INTO earlier_timelines, last_positions FROM sync_epochs WHERE last_position IS NOT NULL;
    SELECT coalesce(max(changed), 0) INTO feed_end FROM sync_documents WHERE changed < (SELECT sync_horizon());
END
$$;

-- If its wait for the synchronous standbys is cancelled, a transaction succeeds with a warning, which the daemon must get.
CREATE OR REPLACE FUNCTION sync_commit_durably() RETURNS void LANGUAGE plpgsql AS $$
BEGIN
    IF current_setting('synchronous_commit') IN ('off', 'local') THEN
        SET LOCAL synchronous_commit = on;
    END IF;
    IF current_setting('client_min_messages') = 'error' THEN
        SET LOCAL client_min_messages = warning;
    END IF;
END
$$;

-- Makes the present transaction wait until the synchronous standbys have all that is visible. A row lock is a write.
CREATE OR REPLACE FUNCTION sync_await_standbys() RETURNS void LANGUAGE plpgsql AS $$
BEGIN
    PERFORM sync_commit_durably();
    PERFORM FROM sync_epochs WHERE last_position IS NULL FOR KEY SHARE;
END
$$;

-- As in format 1, but it refuses to grant a lease under a number that was chosen before the floor was raised.
CREATE OR REPLACE FUNCTION sync_swap(record_key bytea, old_value bytea, new_value bytea) RETURNS boolean
LANGUAGE plpgsql AS $$
DECLARE
    space CONSTANT bytea := substr(record_key, 1, 1);
    fence CONSTANT bytea := substr(new_value, 1, 8);
BEGIN
    PERFORM sync_commit_durably();
    IF space IN ('\x03', '\x04') AND fence IS DISTINCT FROM substr(old_value, 1, 8)
        AND EXISTS (SELECT FROM sync_records WHERE key = space AND substr(value, 1, 8) >= fence)
    THEN
        RAISE EXCEPTION 'the fencing number may have been used before a failover' USING ERRCODE = 'SY004';
    END IF;
    IF old_value IS NULL THEN
        -- A lost lease comes back as one that has ended. The swap then fails, and the daemon reads it again.
        INSERT INTO sync_records SELECT key, last_fence || int8send(0::bigint) FROM sync_fences WHERE key = record_key
        ON CONFLICT (key) DO NOTHING;
        INSERT INTO sync_records VALUES (record_key, new_value) ON CONFLICT (key) DO NOTHING;
    ELSE
        UPDATE sync_records SET value = new_value WHERE key = record_key AND value = old_value;
    END IF;
    IF FOUND AND space = '\x03' AND fence IS DISTINCT FROM substr(old_value, 1, 8) THEN
        INSERT INTO sync_fences VALUES (record_key, fence) ON CONFLICT (key) DO UPDATE SET last_fence = fence;
    END IF;
    RETURN FOUND;
END
$$;
