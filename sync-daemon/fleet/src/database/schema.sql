-- Format 1 of the tables of a fleet.

-- One row. `sync_open` fills in the id and the timeline.
CREATE TABLE sync_store (
    is_the_row boolean PRIMARY KEY DEFAULT true CHECK (is_the_row),
    format integer NOT NULL,
    id bigint,
    timeline bigint,
    -- Is added to transaction ids, which start again when a dump is loaded into another server.
    xid_offset bigint NOT NULL DEFAULT 0,
    -- Identifies a restore that has not finished.
    restoring bigint
);
INSERT INTO sync_store (format) VALUES (1);

CREATE TABLE sync_documents (
    name text COLLATE "C" PRIMARY KEY,
    lane smallint NOT NULL,
    kind smallint NOT NULL,
    -- The number of the last commit. The lock on this row puts the commits to a document in order.
    seq bigint NOT NULL DEFAULT 0,
    bytes bigint NOT NULL DEFAULT 0,
    -- The commits up to `base_seq` were replaced by a snapshot of this size and version, or by a tombstone.
    base_seq bigint NOT NULL DEFAULT 0,
    base_bytes bigint NOT NULL DEFAULT 0,
    base_version bytea NOT NULL DEFAULT '',
    -- The positions of the first and the last commit in the change feed.
    created bigint NOT NULL DEFAULT 0,
    changed bigint NOT NULL DEFAULT 0
);
CREATE INDEX sync_documents_changed ON sync_documents (changed);

CREATE TABLE sync_deltas (
    name text COLLATE "C",
    seq bigint,
    writer bigint NOT NULL,
    -- 24 bytes for each author: the replica id, and the number of its last event here.
    version bytea NOT NULL,
    -- One or more deltas, each after its length.
    deltas bytea NOT NULL,
    PRIMARY KEY (name, seq)
);

-- Leases, saved versions, idempotency keys and the like. The first byte of a key says which.
CREATE TABLE sync_records (key bytea PRIMARY KEY, value bytea NOT NULL);

-- The last batch of each daemon, so that a batch whose answer was lost is not committed twice.
CREATE TABLE sync_writers (
    id bigint PRIMARY KEY,
    batch bigint NOT NULL,
    outcomes bigint[],
    committed_at timestamptz NOT NULL DEFAULT now()
);

-- The documents with their versions, in which the highest number of each replica counts.
CREATE VIEW sync_heads AS
SELECT d.*, d.base_version || coalesce(
    (SELECT string_agg(x.version, '') FROM sync_deltas x WHERE x.name = d.name AND x.seq > d.base_seq), '') AS version
FROM sync_documents d;

-- The clock of leases, in milliseconds since 1970.
CREATE FUNCTION sync_now() RETURNS bigint LANGUAGE sql AS $$
    SELECT (extract(epoch FROM clock_timestamp()) * 1000)::bigint
$$;

-- The first position in the change feed that belongs to a transaction. It has 65,536 of them.
CREATE FUNCTION sync_position(xid xid8) RETURNS bigint LANGUAGE sql STABLE AS $$
    SELECT (xid::text::bigint + xid_offset) << 16 FROM sync_store
$$;

-- No transaction can still add a change before this position.
CREATE FUNCTION sync_horizon() RETURNS bigint LANGUAGE sql STABLE AS $$
    SELECT sync_position(pg_snapshot_xmin(pg_current_snapshot()))
$$;

-- Makes the present transaction wait for the disk, and for synchronous standbys, even if the server's default does not.
CREATE FUNCTION sync_commit_durably() RETURNS void LANGUAGE plpgsql AS $$
BEGIN
    IF current_setting('synchronous_commit') IN ('off', 'local') THEN
        SET LOCAL synchronous_commit = on;
    END IF;
END
$$;

-- Keeps daemons from using a part of a backup.
CREATE FUNCTION sync_check_restored() RETURNS void LANGUAGE plpgsql AS $$
BEGIN
    IF EXISTS (SELECT FROM sync_store WHERE restoring IS NOT NULL) THEN
        RAISE EXCEPTION 'a restore into it has not finished; wait for it, or run `sync-daemon restore` again';
    END IF;
END
$$;

-- Runs when a daemon starts.
CREATE FUNCTION sync_open(new_id bigint, new_timeline bigint, OUT store_id bigint, OUT feed_timeline bigint)
LANGUAGE plpgsql AS $$
DECLARE
    ahead bigint;
BEGIN
    PERFORM sync_commit_durably();
    UPDATE sync_store SET id = new_id, timeline = new_timeline WHERE id IS NULL;
    PERFORM FROM sync_store FOR UPDATE;
    PERFORM sync_check_restored();
    SELECT max(changed) - sync_position(pg_snapshot_xmax(pg_current_snapshot())) INTO ahead FROM sync_documents;
    IF ahead >= 0 THEN
        UPDATE sync_store SET xid_offset = xid_offset + (ahead >> 16) + 2, timeline = new_timeline;
    END IF;
    DELETE FROM sync_writers WHERE committed_at < now() - interval '30 days';
    SELECT id, timeline INTO store_id, feed_timeline FROM sync_store;
END
$$;

-- Commits one batch of a daemon. The arrays from `names` to `swap_news` have one entry for each document.
--
-- An outcome is the number of the document's new commit, or says why its deltas were refused: -1 for another kind,
-- -2 for a change that the edit has not seen, -3 for a lease that is not held. `due` has the documents to compact.
-- The plans are made once, perhaps while the tables are still empty, so they are told to use the primary keys.
CREATE FUNCTION sync_commit(
    writer_id bigint, batch_number bigint, leader_key bytea, leader_fence bigint,
    names text[], lanes smallint[], kinds smallint[], versions bytea[], bodies bytea[],
    seen_seqs bigint[], lease_keys bytea[], fences bigint[], swap_keys bytea[], swap_olds bytea[], swap_news bytea[],
    record_keys bytea[], record_values bytea[],
    OUT results bigint[], OUT due text[])
LANGUAGE plpgsql
SET plan_cache_mode = force_generic_plan SET jit = off
SET enable_seqscan = off SET enable_hashjoin = off SET enable_mergejoin = off SET enable_bitmapscan = off AS $$
DECLARE
    deleted CONSTANT smallint := 3;
    first_position CONSTANT bigint := sync_position(pg_current_xact_id());
    last_batch bigint;
BEGIN
    PERFORM sync_commit_durably();
    -- A repeated batch writes too, so that it waits until the first attempt has reached the standbys.
    INSERT INTO sync_writers AS w (id, batch) VALUES (writer_id, 0)
    ON CONFLICT (id) DO UPDATE SET committed_at = now()
    RETURNING w.batch, w.outcomes INTO last_batch, results;
    PERFORM sync_check_restored();
    due := '{}';
    IF last_batch >= batch_number THEN
        RETURN;
    END IF;

    IF leader_key IS NOT NULL THEN
        PERFORM FROM sync_records WHERE key = leader_key AND substr(value, 1, 8) = int8send(leader_fence) FOR SHARE;
        IF NOT FOUND THEN
            RAISE EXCEPTION 'another daemon has become the active one' USING ERRCODE = 'SY001';
        END IF;
    END IF;

    -- Lock the documents, in one order to avoid deadlocks, and then their leases.
    INSERT INTO sync_documents (name, lane, kind)
    SELECT * FROM unnest(names, lanes, kinds) e (name, lane, kind) ORDER BY e.name COLLATE "C"
    ON CONFLICT (name) DO UPDATE SET seq = 0 WHERE false;
    IF array_remove(lease_keys, NULL) <> '{}' THEN
        PERFORM FROM sync_records WHERE key = ANY (lease_keys) ORDER BY key FOR SHARE;
    END IF;

    WITH entry AS MATERIALIZED (
        SELECT e.*, CASE
            WHEN d.kind <> e.kind AND e.kind <> deleted THEN -1
            WHEN e.lease_key IS NOT NULL AND NOT coalesce((
                SELECT substr(r.value, 1, 8) = int8send(e.fence) AND substr(r.value, 9, 8) > int8send(sync_now())
                FROM sync_records r WHERE r.key = e.lease_key), false) THEN -3
            WHEN e.seen IS NOT NULL AND (d.base_seq > e.seen OR (
                SELECT count(*) FROM sync_deltas x
                WHERE x.name = d.name AND x.seq > e.seen AND x.writer <> writer_id) > 0) THEN -2
            WHEN e.swap_key IS NOT NULL
                AND (SELECT r.value FROM sync_records r WHERE r.key = e.swap_key) IS DISTINCT FROM e.swap_old THEN -2
            ELSE d.seq + 1 END AS outcome
        FROM unnest(names, kinds, versions, bodies, seen_seqs, lease_keys, fences, swap_keys, swap_olds, swap_news)
            WITH ORDINALITY e (name, kind, version, body, seen, lease_key, fence, swap_key, swap_old, swap_new, n)
        JOIN sync_documents d ON d.name = e.name
    ), appended AS (
        INSERT INTO sync_deltas SELECT name, outcome, writer_id, version, body FROM entry WHERE outcome > 0
    ), swapped AS (
        INSERT INTO sync_records SELECT swap_key, swap_new FROM entry WHERE outcome > 0 AND swap_key IS NOT NULL
        ON CONFLICT (key) DO UPDATE SET value = excluded.value
    ), advanced AS (
        UPDATE sync_documents d
        SET seq = e.outcome, kind = e.kind, bytes = d.bytes + length(e.body), changed = first_position + e.n,
            created = CASE WHEN d.seq = 0 THEN first_position + e.n ELSE d.created END
        FROM entry e WHERE d.name = e.name AND e.outcome > 0
        -- Compaction costs as much as the whole document, so a large one waits for more rows.
        RETURNING d.name, d.seq - d.base_seq >= least(512 + d.base_bytes / 512, 8192)
            OR d.seq - d.base_seq > 1 AND d.bytes > 2 * d.base_bytes + 262144 AS is_due
    )
    SELECT ARRAY(SELECT outcome FROM entry ORDER BY n), ARRAY(SELECT name FROM advanced WHERE is_due) INTO results, due;

    IF 0 > ANY (results) THEN
        DELETE FROM sync_documents WHERE name = ANY (names) AND seq = 0;
    END IF;
    IF deleted = ANY (kinds) THEN
        WITH tombstone AS (
            UPDATE sync_documents d SET base_seq = d.seq, base_version = h.version, bytes = 0, base_bytes = 0
            FROM sync_heads h WHERE h.name = d.name AND d.name = ANY (names) AND d.kind = deleted
            RETURNING d.name
        )
        DELETE FROM sync_deltas x USING tombstone t WHERE x.name = t.name;
    END IF;
    IF record_keys <> '{}' THEN
        INSERT INTO sync_records
        SELECT * FROM unnest(record_keys, record_values) r (key, value) WHERE r.value IS NOT NULL ORDER BY r.key
        ON CONFLICT (key) DO UPDATE SET value = excluded.value;
        DELETE FROM sync_records s USING unnest(record_keys, record_values) r (key, value)
        WHERE s.key = r.key AND r.value IS NULL;
    END IF;
    UPDATE sync_writers SET batch = batch_number, outcomes = results WHERE id = writer_id;
END
$$;

-- Sets a record if it has the old value, or does not exist if that is null.
CREATE FUNCTION sync_swap(record_key bytea, old_value bytea, new_value bytea) RETURNS boolean LANGUAGE plpgsql AS $$
BEGIN
    PERFORM sync_commit_durably();
    IF old_value IS NULL THEN
        INSERT INTO sync_records VALUES (record_key, new_value) ON CONFLICT (key) DO NOTHING;
    ELSE
        UPDATE sync_records SET value = new_value WHERE key = record_key AND value = old_value;
    END IF;
    RETURN FOUND;
END
$$;

-- Replaces the commits up to `last_seq` by a snapshot, unless the document was compacted or deleted since they were read.
CREATE FUNCTION sync_compact(doc text, old_base bigint, last_seq bigint, snapshot_version bytea, snapshot bytea)
RETURNS boolean LANGUAGE plpgsql AS $$
DECLARE
    freed bigint;
BEGIN
    PERFORM FROM sync_documents WHERE name = doc AND base_seq = old_base AND seq >= last_seq FOR UPDATE;
    IF NOT FOUND THEN
        RETURN false;
    END IF;
    WITH replaced AS (DELETE FROM sync_deltas WHERE name = doc AND seq BETWEEN old_base AND last_seq RETURNING length(deltas))
    SELECT sum(length) INTO freed FROM replaced;
    INSERT INTO sync_deltas VALUES (doc, last_seq, 0, '', snapshot);
    UPDATE sync_documents
    SET base_seq = last_seq, base_version = snapshot_version, base_bytes = length(snapshot),
        bytes = bytes - freed + length(snapshot)
    WHERE name = doc;
    RETURN true;
END
$$;
