--
-- PostgreSQL database dump
--


-- Dumped from database version 15.18 (Debian 15.18-0+deb12u1)
-- Dumped by pg_dump version 15.18 (Debian 15.18-0+deb12u1)

SET statement_timeout = 0;
SET lock_timeout = 0;
SET idle_in_transaction_session_timeout = 0;
SET client_encoding = 'UTF8';
SET standard_conforming_strings = on;
SELECT pg_catalog.set_config('search_path', '', false);
SET check_function_bodies = false;
SET xmloption = content;
SET client_min_messages = warning;
SET row_security = off;

--
-- Name: sync_check_restored(); Type: FUNCTION; Schema: public; Owner: -
--

CREATE FUNCTION public.sync_check_restored() RETURNS void
    LANGUAGE plpgsql
    AS $$
BEGIN
    IF EXISTS (SELECT FROM sync_store WHERE restoring IS NOT NULL) THEN
        RAISE EXCEPTION 'a restore into it has not finished; wait for it, or run `sync-daemon restore` again';
    END IF;
END
$$;


--
-- Name: sync_commit(bigint, bigint, bytea, bigint, text[], smallint[], smallint[], bytea[], bytea[], bigint[], bytea[], bigint[], bytea[], bytea[], bytea[], bytea[], bytea[]); Type: FUNCTION; Schema: public; Owner: -
--

CREATE FUNCTION public.sync_commit(writer_id bigint, batch_number bigint, leader_key bytea, leader_fence bigint, names text[], lanes smallint[], kinds smallint[], versions bytea[], bodies bytea[], seen_seqs bigint[], lease_keys bytea[], fences bigint[], swap_keys bytea[], swap_olds bytea[], swap_news bytea[], record_keys bytea[], record_values bytea[], OUT results bigint[], OUT due text[]) RETURNS record
    LANGUAGE plpgsql
    SET plan_cache_mode TO 'force_generic_plan'
    SET jit TO 'off'
    SET enable_seqscan TO 'off'
    SET enable_hashjoin TO 'off'
    SET enable_mergejoin TO 'off'
    SET enable_bitmapscan TO 'off'
    AS $$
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


--
-- Name: sync_commit_durably(); Type: FUNCTION; Schema: public; Owner: -
--

CREATE FUNCTION public.sync_commit_durably() RETURNS void
    LANGUAGE plpgsql
    AS $$
BEGIN
    IF current_setting('synchronous_commit') IN ('off', 'local') THEN
        SET LOCAL synchronous_commit = on;
    END IF;
END
$$;


--
-- Name: sync_compact(text, bigint, bigint, bytea, bytea); Type: FUNCTION; Schema: public; Owner: -
--

CREATE FUNCTION public.sync_compact(doc text, old_base bigint, last_seq bigint, snapshot_version bytea, snapshot bytea) RETURNS boolean
    LANGUAGE plpgsql
    AS $$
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


--
-- Name: sync_horizon(); Type: FUNCTION; Schema: public; Owner: -
--

CREATE FUNCTION public.sync_horizon() RETURNS bigint
    LANGUAGE sql STABLE
    AS $$
    SELECT sync_position(pg_snapshot_xmin(pg_current_snapshot()))
$$;


--
-- Name: sync_now(); Type: FUNCTION; Schema: public; Owner: -
--

CREATE FUNCTION public.sync_now() RETURNS bigint
    LANGUAGE sql
    AS $$
    SELECT (extract(epoch FROM clock_timestamp()) * 1000)::bigint
$$;


--
-- Name: sync_open(bigint, bigint); Type: FUNCTION; Schema: public; Owner: -
--

CREATE FUNCTION public.sync_open(new_id bigint, new_timeline bigint, OUT store_id bigint, OUT feed_timeline bigint) RETURNS record
    LANGUAGE plpgsql
    AS $$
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


--
-- Name: sync_position(xid8); Type: FUNCTION; Schema: public; Owner: -
--

CREATE FUNCTION public.sync_position(xid xid8) RETURNS bigint
    LANGUAGE sql STABLE
    AS $$
    SELECT (xid::text::bigint + xid_offset) << 16 FROM sync_store
$$;


--
-- Name: sync_recount(boolean[], text[], text[]); Type: FUNCTION; Schema: public; Owner: -
--

CREATE FUNCTION public.sync_recount(are_subjects boolean[], accounts text[], lasts text[]) RETURNS void
    LANGUAGE plpgsql
    SET jit TO 'off'
    AS $$
DECLARE
    deleted CONSTANT smallint := 3;
BEGIN
    INSERT INTO sync_usage AS u
    SELECT a.is_subject, a.account, total.documents, total.bytes, statement_timestamp(), sync_position(pg_current_xact_id())
    FROM unnest(are_subjects, accounts, lasts) a (is_subject, account, last_name), LATERAL (
        SELECT coalesce(sum(part.documents), 0), coalesce(sum(part.bytes + sync_version_bytes(r.low, r.high)), 0)
        FROM (
            SELECT a.account COLLATE "C", a.last_name COLLATE "C" WHERE NOT a.is_subject
            UNION ALL SELECT o.name, o.name FROM sync_owners o WHERE a.is_subject AND o.owner = a.account
        ) r (low, high), LATERAL (
            SELECT count(*), coalesce(sum(d.bytes), 0) FROM sync_documents d
            WHERE d.name BETWEEN r.low AND r.high AND d.kind <> deleted
        ) part (documents, bytes)
    ) total (documents, bytes)
    ORDER BY a.is_subject, a.account COLLATE "C"
    ON CONFLICT (is_subject, account) DO UPDATE
    SET documents = excluded.documents, bytes = excluded.bytes, counted_at = excluded.counted_at, changed = excluded.changed
    WHERE u.counted_at < excluded.counted_at OR u.counted_at > clock_timestamp();
END
$$;


--
-- Name: sync_restore_add(bigint, text[], smallint[], smallint[], bytea[], bytea[], bytea[], bytea[]); Type: FUNCTION; Schema: public; Owner: -
--

CREATE FUNCTION public.sync_restore_add(attempt bigint, names text[], lanes smallint[], kinds smallint[], versions bytea[], bodies bytea[], record_keys bytea[], record_values bytea[]) RETURNS void
    LANGUAGE plpgsql
    AS $$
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


--
-- Name: sync_restore_begin(bigint); Type: FUNCTION; Schema: public; Owner: -
--

CREATE FUNCTION public.sync_restore_begin(attempt bigint) RETURNS void
    LANGUAGE plpgsql
    AS $$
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


--
-- Name: sync_restore_clear(); Type: FUNCTION; Schema: public; Owner: -
--

CREATE FUNCTION public.sync_restore_clear() RETURNS void
    LANGUAGE sql
    AS $$
    TRUNCATE sync_documents, sync_deltas;
    DELETE FROM sync_records WHERE key >= '\x02' AND key < '\x03';
$$;


--
-- Name: sync_restore_end(bigint, bigint); Type: FUNCTION; Schema: public; Owner: -
--

CREATE FUNCTION public.sync_restore_end(attempt bigint, lowest_fence bigint) RETURNS void
    LANGUAGE plpgsql
    AS $$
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


--
-- Name: sync_rewound(bigint); Type: FUNCTION; Schema: public; Owner: -
--

CREATE FUNCTION public.sync_rewound(lowest_fence bigint DEFAULT 0) RETURNS void
    LANGUAGE sql
    AS $$
    SELECT sync_commit_durably();
    UPDATE sync_store SET timeline = ('x' || left(md5(gen_random_uuid()::text), 16))::bit(64)::bigint;
    INSERT INTO sync_records
    SELECT '\x03', greatest(int8send(greatest(lowest_fence, 1000 * sync_now())), (
        SELECT substr(value, 1, 8) FROM sync_records WHERE key >= '\x03' AND key < '\x04' ORDER BY 1 DESC LIMIT 1
    )) || int8send(0::bigint)
    ON CONFLICT (key) DO UPDATE SET value = excluded.value;
    DELETE FROM sync_records WHERE key > '\x03' AND key < '\x04';
$$;


--
-- Name: sync_swap(bytea, bytea, bytea); Type: FUNCTION; Schema: public; Owner: -
--

CREATE FUNCTION public.sync_swap(record_key bytea, old_value bytea, new_value bytea) RETURNS boolean
    LANGUAGE plpgsql
    AS $$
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


--
-- Name: sync_version_bytes(text, text); Type: FUNCTION; Schema: public; Owner: -
--

CREATE FUNCTION public.sync_version_bytes(first_name text, last_name text) RETURNS bigint
    LANGUAGE plpgsql STABLE
    AS $_$
BEGIN
    RETURN (SELECT coalesce(sum(bytes::bigint), 0) FROM (
        SELECT DISTINCT substr(key, 1, length(key) - 10),
            substring(encode(value, 'escape') FROM '"state":"([0-9a-f]+)"'),
            substring(encode(value, 'escape') FROM '"bytes":([0-9]+)[}][}]$')
        FROM sync_records
        WHERE key > decode('026e', 'hex') || convert_to(first_name, 'UTF8')
            AND key < decode('026e', 'hex') || convert_to(last_name, 'UTF8') || decode('01', 'hex')
    ) snapshot (doc, state, bytes));
END
$_$;


--
-- Name: sync_write_if(bytea, bytea, bytea, text, bytea[], bytea[]); Type: FUNCTION; Schema: public; Owner: -
--

CREATE FUNCTION public.sync_write_if(swap_key bytea, old_value bytea, new_value bytea, doc text, record_keys bytea[], record_values bytea[]) RETURNS boolean
    LANGUAGE plpgsql
    AS $$
DECLARE
    deleted CONSTANT smallint := 3;
BEGIN
    PERFORM FROM sync_documents WHERE name = doc AND kind <> deleted FOR SHARE;
    IF doc IS NOT NULL AND NOT FOUND THEN
        RETURN false;
    END IF;
    IF NOT sync_swap(swap_key, old_value, new_value) THEN
        RETURN false;
    END IF;
    INSERT INTO sync_records SELECT * FROM unnest(record_keys, record_values) r (key, value) WHERE r.value IS NOT NULL
    ON CONFLICT (key) DO UPDATE SET value = excluded.value;
    DELETE FROM sync_records
    WHERE key = ANY (ARRAY(SELECT r.key FROM unnest(record_keys, record_values) r (key, value) WHERE r.value IS NULL));
    RETURN true;
END
$$;


SET default_tablespace = '';

SET default_table_access_method = heap;

--
-- Name: sync_deltas; Type: TABLE; Schema: public; Owner: -
--

CREATE TABLE public.sync_deltas (
    name text NOT NULL COLLATE pg_catalog."C",
    seq bigint NOT NULL,
    writer bigint NOT NULL,
    version bytea NOT NULL,
    deltas bytea NOT NULL
);


--
-- Name: sync_documents; Type: TABLE; Schema: public; Owner: -
--

CREATE TABLE public.sync_documents (
    name text NOT NULL COLLATE pg_catalog."C",
    lane smallint NOT NULL,
    kind smallint NOT NULL,
    seq bigint DEFAULT 0 NOT NULL,
    bytes bigint DEFAULT 0 NOT NULL,
    base_seq bigint DEFAULT 0 NOT NULL,
    base_bytes bigint DEFAULT 0 NOT NULL,
    base_version bytea DEFAULT '\x'::bytea NOT NULL,
    created bigint DEFAULT 0 NOT NULL,
    changed bigint DEFAULT 0 NOT NULL
);


--
-- Name: sync_heads; Type: VIEW; Schema: public; Owner: -
--

CREATE VIEW public.sync_heads AS
 SELECT d.name,
    d.lane,
    d.kind,
    d.seq,
    d.bytes,
    d.base_seq,
    d.base_bytes,
    d.base_version,
    d.created,
    d.changed,
    (d.base_version || COALESCE(( SELECT string_agg(x.version, '\x'::bytea) AS string_agg
           FROM public.sync_deltas x
          WHERE ((x.name = d.name) AND (x.seq > d.base_seq))), '\x'::bytea)) AS version
   FROM public.sync_documents d;


--
-- Name: sync_owners; Type: TABLE; Schema: public; Owner: -
--

CREATE TABLE public.sync_owners (
    name text NOT NULL COLLATE pg_catalog."C",
    owner text NOT NULL COLLATE pg_catalog."C"
);


--
-- Name: sync_records; Type: TABLE; Schema: public; Owner: -
--

CREATE TABLE public.sync_records (
    key bytea NOT NULL,
    value bytea NOT NULL
);


--
-- Name: sync_store; Type: TABLE; Schema: public; Owner: -
--

CREATE TABLE public.sync_store (
    is_the_row boolean DEFAULT true NOT NULL,
    format integer NOT NULL,
    id bigint,
    timeline bigint,
    xid_offset bigint DEFAULT 0 NOT NULL,
    restoring bigint,
    CONSTRAINT sync_store_is_the_row_check CHECK (is_the_row)
);


--
-- Name: sync_usage; Type: TABLE; Schema: public; Owner: -
--

CREATE TABLE public.sync_usage (
    is_subject boolean NOT NULL,
    account text NOT NULL COLLATE pg_catalog."C",
    documents bigint NOT NULL,
    bytes bigint NOT NULL,
    counted_at timestamp with time zone NOT NULL,
    changed bigint NOT NULL
);


--
-- Name: sync_writers; Type: TABLE; Schema: public; Owner: -
--

CREATE TABLE public.sync_writers (
    id bigint NOT NULL,
    batch bigint NOT NULL,
    outcomes bigint[],
    committed_at timestamp with time zone DEFAULT now() NOT NULL
);


--
-- Data for Name: sync_deltas; Type: TABLE DATA; Schema: public; Owner: -
--

COPY public.sync_deltas (name, seq, writer, version, deltas) FROM stdin;
notes/plain	1	-6269567114503737308	\\x8948d257558782f0998fe93eca7ddaa60000000000000001	\\x0000002fc32acad4018948d257558782f0998fe93eca7ddaa60001001a110001070004636974790184d287a4ff0a04075ac3bc72696368
notes/plain	2	-6269567114503737308	\\x8948d257558782f0998fe93eca7ddaa60000000000000002	\\x000000293648478a018948d257558782f0998fe93eca7ddaa601010014110001070005636f756e7401f8d587a4ff0a0206
visits	1	-6269567114503737308	\\x8948d257558782f0998fe93eca7ddaa60000000000000001	\\x0000004970897c39018948d257558782f0998fe93eca7ddaa6000100340109506e436f756e74657201008080fcf9a6eeafd101001c238948d257558782f0998fe93eca7ddaa601fcd987a4ff0a01000500
yjs/page	1	-6269567114503737308	\\x3ad15f269c0e4b7700000000e015cd380000000000000006	\\x0000002434515f72013ad15f269c0e4b7700000000e015cd380006000f010401047465787406612070616765
board	1	-6269567114503737308	\\x825df966cf68ab72468f05cbc158af1a0000000000000001	\\x00000083405e8d2f01825df966cf68ab72468f05cbc158af1a0001006e01016b856f4a833198a20f01610010825df966cf68ab72468f05cbc158af1a0101f59dccd90600000a010402071106130715093402420656045702700200010400000102017e020300027f00000200017c00027e007f056361726473000401047f02020402010300021661620500
notes/compacted	513	-6269567114503737308	\\x8948d257558782f0998fe93eca7ddaa60000000000000201	\\x0000002da7ca42e6018948d257558782f0998fe93eca7ddaa68004010017310002000100ff03010700016e0198e888a4ff0a028008
notes/compacted	515	-6269567114503737308	\\x8948d257558782f0998fe93eca7ddaa60000000000000203	\\x0000002d89e2e2da018948d257558782f0998fe93eca7ddaa682040100173100020001008104010700016e019ce988a4ff0a028408
notes/compacted	514	-6269567114503737308	\\x8948d257558782f0998fe93eca7ddaa60000000000000202	\\x0000002ddd11e86b018948d257558782f0998fe93eca7ddaa681040100173100020001008004010700016e01e4e888a4ff0a028208
notes/compacted	512	0	\\x	\\x0000002ead676ade018948d257558782f0998fe93eca7ddaa60080040018310002000100fe03010700016ef91fd8e788a4ff0a02fe07
notes/compacted	516	-6269567114503737308	\\x8948d257558782f0998fe93eca7ddaa60000000000000204	\\x0000002abb0841a8018948d257558782f0998fe93eca7ddaa68304010014110001070005616674657201bced88a4ff0a0101
\.


--
-- Data for Name: sync_documents; Type: TABLE DATA; Schema: public; Owner: -
--

COPY public.sync_documents (name, lane, kind, seq, bytes, base_seq, base_bytes, base_version, created, changed) FROM stdin;
notes/plain	1	0	2	104	0	0	\\x	53215233	53346305
notes/deleted	0	3	2	0	2	0	\\x8948d257558782f0998fe93eca7ddaa600000000000000018948d257558782f0998fe93eca7ddaa60000000000000002	53411841	53477377
visits	1	4	1	81	0	0	\\x	53542913	53542913
yjs/page	7	2	1	44	0	0	\\x	53608449	53608449
board	1	1	1	139	0	0	\\x	53673985	53673985
notes/compacted	6	0	516	263	512	54	\\x8948d257558782f0998fe93eca7ddaa60000000000000200	53739521	88342529
\.


--
-- Data for Name: sync_owners; Type: TABLE DATA; Schema: public; Owner: -
--

COPY public.sync_owners (name, owner) FROM stdin;
\.


--
-- Data for Name: sync_records; Type: TABLE DATA; Schema: public; Owner: -
--

COPY public.sync_records (key, value) FROM stdin;
\\x02726e6f7465732f706c61696e00	\\xb0bb8a25808652fb
\\x026e6e6f7465732f706c61696e0037313835303865646634	\\x7b226e756d626572223a312c227374617465223a223366356438623939336264383739303839613562323164633833383432333062222c22696e666f223a7b226964223a2237313835303865646634222c226e616d65223a226472616674222c22726561736f6e223a226e616d6564222c22637265617465645f6d73223a313739383530383237373336322c227375626a656374223a6e756c6c2c226b696e64223a22646f63222c2276657273696f6e223a2238393438643235372d353538372d383266302d393938662d6539336563613764646161363a31222c226279746573223a35387d7d
\\x02736e6f7465732f706c61696e003366356438623939336264383739303839613562323164633833383432333062	\\x0000789c63ecf4b8141edadef46166ff4bbb53b5b79631303248093230b233b02467965432b65c6a5ff29f8b853deaf09ea2cce40c00c58a1266
\\x0076657273696f6e732f64656c6574696f6e73	\\x7b22637572736f72223a22336533303030312d336533303030312d336533303030312d38393438643235386632313632616233222c227061737365645f6d73223a307d
\\x036a6f62	\\x0000000000000001000001a2bf736c23616461
\\x0476657273696f6e732f64656c6574696f6e73	\\x00000000000000010000000000000000
\\x04616374697665	\\x00000000000000010000000000000000
\.


--
-- Data for Name: sync_store; Type: TABLE DATA; Schema: public; Owner: -
--

COPY public.sync_store (is_the_row, format, id, timeline, xid_offset, restoring) FROM stdin;
t	1	-8554356219651325200	-8554356212729763149	0	\N
\.


--
-- Data for Name: sync_usage; Type: TABLE DATA; Schema: public; Owner: -
--

COPY public.sync_usage (is_subject, account, documents, bytes, counted_at, changed) FROM stdin;
\.


--
-- Data for Name: sync_writers; Type: TABLE DATA; Schema: public; Owner: -
--

COPY public.sync_writers (id, batch, outcomes, committed_at) FROM stdin;
-6269567114503737308	524	{516}	2026-12-29 01:38:02.291143+00
\.


--
-- Name: sync_deltas sync_deltas_pkey; Type: CONSTRAINT; Schema: public; Owner: -
--

ALTER TABLE ONLY public.sync_deltas
    ADD CONSTRAINT sync_deltas_pkey PRIMARY KEY (name, seq);


--
-- Name: sync_documents sync_documents_pkey; Type: CONSTRAINT; Schema: public; Owner: -
--

ALTER TABLE ONLY public.sync_documents
    ADD CONSTRAINT sync_documents_pkey PRIMARY KEY (name);


--
-- Name: sync_owners sync_owners_pkey; Type: CONSTRAINT; Schema: public; Owner: -
--

ALTER TABLE ONLY public.sync_owners
    ADD CONSTRAINT sync_owners_pkey PRIMARY KEY (name);


--
-- Name: sync_records sync_records_pkey; Type: CONSTRAINT; Schema: public; Owner: -
--

ALTER TABLE ONLY public.sync_records
    ADD CONSTRAINT sync_records_pkey PRIMARY KEY (key);


--
-- Name: sync_store sync_store_pkey; Type: CONSTRAINT; Schema: public; Owner: -
--

ALTER TABLE ONLY public.sync_store
    ADD CONSTRAINT sync_store_pkey PRIMARY KEY (is_the_row);


--
-- Name: sync_usage sync_usage_pkey; Type: CONSTRAINT; Schema: public; Owner: -
--

ALTER TABLE ONLY public.sync_usage
    ADD CONSTRAINT sync_usage_pkey PRIMARY KEY (is_subject, account);


--
-- Name: sync_writers sync_writers_pkey; Type: CONSTRAINT; Schema: public; Owner: -
--

ALTER TABLE ONLY public.sync_writers
    ADD CONSTRAINT sync_writers_pkey PRIMARY KEY (id);


--
-- Name: sync_documents_changed; Type: INDEX; Schema: public; Owner: -
--

CREATE INDEX sync_documents_changed ON public.sync_documents USING btree (changed);


--
-- Name: sync_owners_owner; Type: INDEX; Schema: public; Owner: -
--

CREATE INDEX sync_owners_owner ON public.sync_owners USING btree (owner);


--
-- Name: sync_usage_changed; Type: INDEX; Schema: public; Owner: -
--

CREATE INDEX sync_usage_changed ON public.sync_usage USING btree (changed);


--
-- PostgreSQL database dump complete
--


