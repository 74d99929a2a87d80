-- The part of format 1 that serves saved versions, revocations and quotas.

-- Like `sync_swap`, and also sets or removes other records. If `doc` is given, it must exist and not be deleted. The lock on
-- it makes a deletion wait, so that whoever cleans up after the deletion finds these records.
CREATE FUNCTION sync_write_if(
    swap_key bytea, old_value bytea, new_value bytea, doc text, record_keys bytea[], record_values bytea[])
RETURNS boolean LANGUAGE plpgsql AS $$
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

-- The subject that each document is charged to. Only quotas for subjects add rows.
CREATE TABLE sync_owners (name text COLLATE "C" PRIMARY KEY, owner text COLLATE "C" NOT NULL);
CREATE INDEX sync_owners_owner ON sync_owners (owner);

-- The last count of each prefix or subject that has a quota.
CREATE TABLE sync_usage (
    is_subject boolean,
    account text COLLATE "C",
    documents bigint NOT NULL,
    bytes bigint NOT NULL,
    counted_at timestamptz NOT NULL,
    -- The position of the transaction that has counted it.
    changed bigint NOT NULL,
    PRIMARY KEY (is_subject, account)
);
CREATE INDEX sync_usage_changed ON sync_usage (changed);

-- The size of the named versions of a range of documents. Versions of one state share a snapshot. A key is "\x02n", the
-- document's name, a zero and ten digits. The JSON is not parsed, because PostgreSQL refuses \u0000 in a subject.
CREATE FUNCTION sync_version_bytes(first_name text, last_name text) RETURNS bigint LANGUAGE plpgsql STABLE AS $$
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
$$;

-- Counts accounts. For a prefix, `lasts` has a text that sorts after all of its names. Of two counts, the later one stays.
CREATE FUNCTION sync_recount(are_subjects boolean[], accounts text[], lasts text[]) RETURNS void LANGUAGE plpgsql
SET jit = off AS $$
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
