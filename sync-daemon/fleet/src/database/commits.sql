-- The part of format 2 that commits to documents, and repairs their rows.
--
-- While any transaction keeps an old snapshot, as `pg_dump` does, each update leaves a dead version of its row behind,
-- and a lookup by a key that they all share visits them all. So the rows that each commit updates have a growing number
-- in their primary key, and are found with `ORDER BY that number DESC LIMIT 1`. There is still one row for each document
-- and each writer.
ALTER TABLE sync_documents DROP CONSTRAINT sync_documents_pkey, ADD PRIMARY KEY (name, seq);
ALTER TABLE sync_writers DROP CONSTRAINT sync_writers_pkey, ADD PRIMARY KEY (id, batch);

-- The time of a document's last change, in milliseconds since 1970, and its latest writers: each subject with the position
-- in the change feed of its last change. The empty subject stands for those that are unknown or were dropped. Both columns
-- are null for a document that a daemon of format 1, a restore or a repair has written.
ALTER TABLE sync_documents ADD changed_ms bigint, ADD writers jsonb;
CREATE OR REPLACE VIEW sync_heads AS
SELECT d.name, d.lane, d.kind, d.seq, d.bytes, d.base_seq, d.base_bytes, d.base_version, d.created, d.changed,
    d.base_version || coalesce(
        (SELECT string_agg(x.version, '') FROM sync_deltas x WHERE x.name = d.name AND x.seq > d.base_seq), '') AS version,
    d.changed_ms, d.writers
FROM sync_documents d;

-- Adds an array of subjects at the position `place` to the writers of a document whose last change is at `previous`.
CREATE OR REPLACE FUNCTION sync_add_writers(writers jsonb, previous bigint, added jsonb, place bigint) RETURNS jsonb
LANGUAGE plpgsql IMMUTABLE AS $$
DECLARE
    most CONSTANT integer := 32;
    has_grown boolean := false;
BEGIN
    writers := coalesce(writers, CASE WHEN previous > 0 THEN jsonb_build_object('', previous) ELSE '{}' END);
    FOR n IN 0..jsonb_array_length(added) - 1 LOOP
        has_grown := has_grown OR NOT writers ? (added ->> n);
        writers := writers || jsonb_build_object(added ->> n, place);
    END LOOP;
    -- An older transaction can commit later, which moves the document back in the feed, and its writers with it.
    IF has_grown OR previous > place THEN
        SELECT jsonb_object_agg(subject, latest) INTO writers FROM (
            SELECT CASE WHEN recency <= most THEN key ELSE '' END, least(max(value::bigint), place)
            FROM (SELECT *, row_number() OVER (ORDER BY key = '', value::bigint DESC) AS recency FROM jsonb_each_text(writers)) w
            GROUP BY 1
        ) kept (subject, latest);
    END IF;
    RETURN writers;
END
$$;

-- The lock on a row puts the changes to its document in order. It also shows that a document exists whose row in
-- `sync_documents` is missing.
CREATE TABLE sync_names (name text COLLATE "C", lane smallint NOT NULL, kind smallint NOT NULL);
INSERT INTO sync_names SELECT name, lane, kind FROM sync_documents;
-- `damage_found` is the position in the change feed at which a daemon last found a row of deltas damaged or missing.
ALTER TABLE sync_names ADD PRIMARY KEY (name), ADD damage_found bigint;
CREATE INDEX sync_names_damage_found ON sync_names (damage_found) WHERE damage_found IS NOT NULL;

CREATE OR REPLACE FUNCTION sync_report_damage(doc text) RETURNS void LANGUAGE sql AS $$
    UPDATE sync_names SET damage_found = sync_position(pg_current_xact_id()) WHERE name = doc;
$$;

-- The rows of a document can be rebuilt from its deltas: a snapshot has its version too, and all have the kind. Of those
-- from format 1, only the first has it.
ALTER TABLE sync_deltas ADD kind smallint;
UPDATE sync_deltas x SET kind = d.kind, version = CASE WHEN x.seq = d.base_seq THEN d.base_version ELSE x.version END
FROM sync_documents d WHERE x.name = d.name AND x.seq = greatest(d.base_seq, 1);

-- Whether the row of a document is missing, or contradicts its deltas.
CREATE OR REPLACE FUNCTION sync_is_damaged(doc text) RETURNS boolean LANGUAGE plpgsql STABLE
SET enable_seqscan = off SET enable_bitmapscan = off AS $$
DECLARE
    deleted CONSTANT smallint := 3;
    d sync_documents;
BEGIN
    SELECT * INTO d FROM sync_documents WHERE name = doc ORDER BY seq DESC LIMIT 1;
    IF NOT FOUND THEN
        RETURN EXISTS (SELECT FROM sync_names WHERE name = doc) OR EXISTS (SELECT FROM sync_deltas WHERE name = doc);
    END IF;
    RETURN d.seq < greatest(1, d.base_seq)
        OR EXISTS (SELECT FROM sync_deltas WHERE name = doc AND seq > CASE WHEN d.kind = deleted THEN 0 ELSE d.seq END)
        OR EXISTS (SELECT FROM sync_deltas WHERE name = doc AND seq < d.base_seq);
END
$$;

-- Rebuilds such a row. Without any deltas, it has one commit that is missing, so the document reads as damaged.
CREATE OR REPLACE FUNCTION sync_mend(doc text, doc_lane smallint) RETURNS void LANGUAGE plpgsql AS $$
DECLARE
    deleted CONSTANT smallint := 3;
    now_position CONSTANT bigint := sync_position(pg_current_xact_id()) + 1;
    d sync_documents;
BEGIN
    INSERT INTO sync_names
    SELECT doc, doc_lane, coalesce(
        (SELECT max(kind) FROM sync_documents WHERE name = doc), (SELECT min(kind) FROM sync_deltas WHERE name = doc), 0)
    WHERE NOT EXISTS (SELECT FROM sync_names WHERE name = doc) AND sync_is_damaged(doc)
    ON CONFLICT (name) DO NOTHING;
    SELECT name, lane, kind INTO d.name, d.lane, d.kind FROM sync_names WHERE name = doc FOR UPDATE;
    IF NOT sync_is_damaged(doc) THEN
        RETURN;
    END IF;
    RAISE WARNING 'rebuilding the missing or damaged row of % in sync_documents', doc;
    DELETE FROM sync_documents WHERE name = doc;
    SELECT coalesce(max(seq), 1), coalesce(sum(length(deltas)), 0) INTO d.seq, d.bytes FROM sync_deltas WHERE name = doc;
    IF d.kind = deleted THEN
        DELETE FROM sync_deltas WHERE name = doc;
        -- A tombstone needs some event.
        SELECT d.seq, 0, int8send(id) || int8send(1::bigint) || int8send(1::bigint)
        INTO d.base_seq, d.bytes, d.base_version FROM sync_store;
    ELSE
        -- A commit of another kind may just have added the name.
        UPDATE sync_names SET kind = coalesce((SELECT min(x.kind) FROM sync_deltas x WHERE x.name = doc), kind)
        WHERE name = doc RETURNING kind INTO d.kind;
        SELECT seq, length(deltas), version INTO d.base_seq, d.base_bytes, d.base_version
        FROM (SELECT * FROM sync_deltas WHERE name = doc ORDER BY seq LIMIT 1) first WHERE writer = 0;
    END IF;
    INSERT INTO sync_documents VALUES (
        doc, d.lane, d.kind, d.seq, d.bytes, coalesce(d.base_seq, 0), coalesce(d.base_bytes, 0), coalesce(d.base_version, ''),
        now_position, now_position);
END
$$;

-- Commits one batch of a daemon. The arrays from `names` to `swap_news`, `known_seqs` and `subjects` have one entry for each
-- document. An entry of `subjects` is a JSON array of its writers.
--
-- The batch builds on the daemon's `confirmed_batch`, and each entry on the commit in `known_seqs`, as they are numbered in
-- `epoch`. If the database lacks any of that, nothing is committed. A null there marks an entry from an earlier epoch,
-- which is only sent to learn whether an earlier attempt has committed it.
--
-- An outcome is the number of the document's new commit, or says why its deltas were refused: -1 for another kind,
-- -2 for a change that the edit has not seen, -3 for a lease that is not held, -4 for an earlier epoch. `due` has the
-- documents to compact. The plans are made once, perhaps while the tables are still empty, so they are told to use the
-- primary keys.
CREATE OR REPLACE FUNCTION sync_commit(
    writer_id bigint, batch_number bigint, leader_key bytea, leader_fence bigint,
    names text[], lanes smallint[], kinds smallint[], versions bytea[], bodies bytea[],
    seen_seqs bigint[], lease_keys bytea[], fences bigint[], swap_keys bytea[], swap_olds bytea[], swap_news bytea[],
    record_keys bytea[], record_values bytea[], epoch bigint, confirmed_batch bigint, known_seqs bigint[],
    subjects text[] DEFAULT NULL, OUT results bigint[], OUT due text[])
LANGUAGE plpgsql
SET plan_cache_mode = force_generic_plan SET jit = off
SET enable_seqscan = off SET enable_hashjoin = off SET enable_mergejoin = off SET enable_bitmapscan = off AS $$
DECLARE
    deleted CONSTANT smallint := 3;
    lacks_predecessors CONSTANT bigint := -5;
    first_position CONSTANT bigint := sync_position(pg_current_xact_id());
    now_ms bigint;
    last_batch bigint;
    has_mended boolean := false;
BEGIN
    PERFORM sync_commit_durably(), pg_advisory_xact_lock(writer_id);
    -- The row lock is a write, so a repeated batch waits until the first attempt has reached the standbys.
    SELECT batch, outcomes INTO last_batch, results FROM sync_writers WHERE id = writer_id ORDER BY batch DESC LIMIT 1 FOR UPDATE;
    PERFORM sync_check_restored(), sync_expect(epoch);
    due := '{}';
    IF last_batch >= batch_number THEN
        RETURN;
    ELSIF coalesce(last_batch, 0) < confirmed_batch THEN
        RAISE EXCEPTION 'it has lost commits' USING ERRCODE = 'SY003';
    END IF;

    IF leader_key IS NOT NULL THEN
        PERFORM FROM sync_records WHERE key = leader_key AND substr(value, 1, 8) = int8send(leader_fence) FOR SHARE;
        IF NOT FOUND THEN
            RAISE EXCEPTION 'another daemon has become the active one' USING ERRCODE = 'SY001';
        END IF;
    END IF;

    -- Lock the documents, in one order to avoid deadlocks, and then their leases.
    WITH added AS (
        INSERT INTO sync_names
        SELECT name, lane, kind FROM unnest(names, lanes, kinds, known_seqs) e (name, lane, kind, known)
        WHERE known IS NOT NULL ORDER BY e.name COLLATE "C"
        ON CONFLICT (name) DO UPDATE SET kind = 0 WHERE false
        RETURNING name, lane, kind
    )
    INSERT INTO sync_documents (name, lane, kind)
    SELECT * FROM added a WHERE NOT EXISTS (SELECT FROM sync_documents d WHERE d.name = a.name)
        AND NOT EXISTS (SELECT FROM sync_deltas x WHERE x.name = a.name);
    IF array_remove(lease_keys, NULL) <> '{}' THEN
        PERFORM FROM sync_records WHERE key = ANY (lease_keys) ORDER BY key FOR SHARE;
    END IF;

    now_ms := sync_now();
    LOOP
        WITH entry AS MATERIALIZED (
            SELECT e.*, CASE
                WHEN e.known IS NULL THEN -4
                WHEN coalesce(d.seq, -1) < e.known THEN lacks_predecessors
                WHEN d.kind <> e.kind AND e.kind <> deleted THEN -1
                WHEN e.lease_key IS NOT NULL AND NOT coalesce((
                    SELECT substr(r.value, 1, 8) = int8send(e.fence) AND substr(r.value, 9, 8) > int8send(sync_now())
                    FROM sync_records r WHERE r.key = e.lease_key), false) THEN -3
                WHEN e.seen IS NOT NULL AND (d.base_seq > e.seen OR (
                    SELECT count(*) FROM sync_deltas x
                    WHERE x.name = e.name AND x.seq > e.seen AND x.writer <> writer_id) > 0) THEN -2
                WHEN e.swap_key IS NOT NULL
                    AND (SELECT r.value FROM sync_records r WHERE r.key = e.swap_key) IS DISTINCT FROM e.swap_old THEN -2
                ELSE d.seq + 1 END AS outcome
            FROM unnest(names, kinds, versions, bodies, known_seqs, seen_seqs, lease_keys, fences, swap_keys, swap_olds, swap_news, subjects)
                WITH ORDINALITY e (name, kind, version, body, known, seen, lease_key, fence, swap_key, swap_old, swap_new, added, n)
            LEFT JOIN LATERAL (SELECT * FROM sync_documents WHERE name = e.name ORDER BY seq DESC LIMIT 1) d ON true
        ), accepted AS MATERIALIZED (
            SELECT * FROM entry WHERE outcome > 0 AND NOT EXISTS (SELECT FROM entry WHERE outcome = lacks_predecessors)
        ), appended AS (
            INSERT INTO sync_deltas SELECT name, outcome, writer_id, version, body, kind FROM accepted
        ), swapped AS (
            INSERT INTO sync_records SELECT swap_key, swap_new FROM accepted WHERE swap_key IS NOT NULL
            ON CONFLICT (key) DO UPDATE SET value = excluded.value
        ), advanced AS (
            UPDATE sync_documents d
            SET seq = e.outcome, kind = e.kind, bytes = d.bytes + length(e.body), changed = first_position + e.n,
                created = CASE WHEN d.seq = 0 THEN first_position + e.n ELSE d.created END,
                -- Later tombstones only add events to the version.
                changed_ms = CASE WHEN d.kind = deleted AND d.seq > 0 THEN d.changed_ms ELSE now_ms END,
                writers = CASE WHEN d.kind = deleted AND d.seq > 0 THEN d.writers
                    ELSE sync_add_writers(d.writers, d.changed, coalesce(e.added, '[""]')::jsonb, first_position + e.n) END
            FROM accepted e WHERE d.name = e.name AND d.seq = e.outcome - 1
            -- Compaction costs as much as the whole document, so a large one waits for more rows.
            RETURNING d.name, d.seq - d.base_seq >= least(512 + d.base_bytes / 512, 8192)
                OR d.seq - d.base_seq > 1 AND d.bytes > 2 * d.base_bytes + 262144 AS is_due
        )
        SELECT ARRAY(SELECT outcome FROM entry ORDER BY n), ARRAY(SELECT name FROM advanced WHERE is_due) INTO results, due;
        EXIT WHEN lacks_predecessors <> ALL (results);
        -- Nothing was written. Perhaps only the row of a document is damaged.
        IF has_mended THEN
            RAISE EXCEPTION 'it has lost commits' USING ERRCODE = 'SY003';
        END IF;
        PERFORM sync_mend(name, lane) FROM unnest(names, lanes, results) e (name, lane, outcome) WHERE outcome = lacks_predecessors;
        has_mended := true;
    END LOOP;

    IF 0 > ANY (results) THEN
        WITH unused AS (
            DELETE FROM sync_documents d USING unnest(names, known_seqs) e (name, known)
            WHERE d.name = e.name AND d.seq = 0 AND known IS NOT NULL RETURNING d.name
        )
        DELETE FROM sync_names n USING unused u WHERE n.name = u.name;
    END IF;
    IF deleted = ANY (kinds) THEN
        WITH tombstone AS (
            UPDATE sync_documents d SET base_seq = d.seq, base_version = h.version, bytes = 0, base_bytes = 0
            FROM unnest(names, kinds, results) e (name, kind, seq) JOIN sync_heads h USING (name, seq)
            WHERE e.kind = deleted AND d.name = e.name AND d.seq = e.seq
            RETURNING d.name
        ), marked AS (
            UPDATE sync_names n SET kind = deleted FROM tombstone t WHERE n.name = t.name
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
    UPDATE sync_writers SET batch = batch_number, outcomes = results, committed_at = now()
    WHERE id = writer_id AND batch = last_batch;
    IF NOT FOUND THEN
        INSERT INTO sync_writers VALUES (writer_id, batch_number, results);
    END IF;
END
$$;

-- A daemon of format 1 that was running during the migration cannot follow a new epoch. It commits until the first one ends.
CREATE OR REPLACE FUNCTION sync_commit(
    writer_id bigint, batch_number bigint, leader_key bytea, leader_fence bigint,
    names text[], lanes smallint[], kinds smallint[], versions bytea[], bodies bytea[],
    seen_seqs bigint[], lease_keys bytea[], fences bigint[], swap_keys bytea[], swap_olds bytea[], swap_news bytea[],
    record_keys bytea[], record_values bytea[],
    OUT results bigint[], OUT due text[])
LANGUAGE plpgsql AS $$
DECLARE
    first_epoch CONSTANT bigint := (SELECT id FROM sync_epoch WHERE is_running AND timeline <> id);
BEGIN
    IF first_epoch IS NULL THEN
        RAISE EXCEPTION 'it was upgraded, and then restarted or restored; replace this daemon by the new version';
    END IF;
    SELECT * INTO results, due FROM sync_commit(
        writer_id, batch_number, leader_key, leader_fence, names, lanes, kinds, versions, bodies, seen_seqs, lease_keys, fences,
        swap_keys, swap_olds, swap_news, record_keys, record_values,
        first_epoch, 0, array_fill(0::bigint, ARRAY[cardinality(names)]));
END
$$;

-- Replaces the commits up to `last_seq` by a snapshot, unless the document was compacted or deleted since they were read.
CREATE OR REPLACE FUNCTION sync_compact(doc text, old_base bigint, last_seq bigint, snapshot_version bytea, snapshot bytea)
RETURNS boolean LANGUAGE plpgsql AS $$
DECLARE
    d sync_documents;
    freed bigint;
BEGIN
    PERFORM FROM sync_names WHERE name = doc FOR UPDATE;
    SELECT * INTO d FROM sync_documents WHERE name = doc ORDER BY seq DESC LIMIT 1 FOR UPDATE;
    IF NOT FOUND OR d.base_seq <> old_base OR d.seq < last_seq THEN
        RETURN false;
    END IF;
    WITH replaced AS (DELETE FROM sync_deltas WHERE name = doc AND seq BETWEEN old_base AND last_seq RETURNING length(deltas))
    SELECT coalesce(sum(length), 0) INTO freed FROM replaced;
    INSERT INTO sync_deltas VALUES (doc, last_seq, 0, snapshot_version, snapshot, d.kind);
    UPDATE sync_documents
    SET base_seq = last_seq, base_version = snapshot_version, base_bytes = length(snapshot),
        bytes = bytes - freed + length(snapshot)
    WHERE name = doc AND seq = d.seq;
    RETURN true;
END
$$;

-- The functions of `sync-daemon restore` that write `sync_names`.
CREATE OR REPLACE FUNCTION sync_restore_clear() RETURNS void LANGUAGE sql AS $$
    TRUNCATE sync_names, sync_documents, sync_deltas;
    DELETE FROM sync_records WHERE key >= '\x02' AND key < '\x03';
$$;

CREATE OR REPLACE FUNCTION sync_restore_add(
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
    INSERT INTO sync_names SELECT * FROM unnest(names, lanes, kinds);
    INSERT INTO sync_documents (name, lane, kind, seq, bytes, base_seq, base_bytes, base_version, created, changed)
    SELECT name, lane, kind, 1, length(body), 1, length(body), version, first_position + n, first_position + n
    FROM unnest(names, lanes, kinds, versions, bodies) WITH ORDINALITY e (name, lane, kind, version, body, n);
    INSERT INTO sync_deltas
    SELECT name, 1, 0, version, body, kind FROM unnest(names, versions, bodies, kinds) e (name, version, body, kind) WHERE body <> '';
    INSERT INTO sync_records SELECT * FROM unnest(record_keys, record_values)
    ON CONFLICT (key) DO UPDATE SET value = excluded.value;
END
$$;
