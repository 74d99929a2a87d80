-- The part of format 2 that counts attachments for quotas.

-- As in format 1. The parts of the attachments under a prefix have the same prefix after U+FDD0. Their bytes count, but
-- they are not documents.
CREATE OR REPLACE FUNCTION sync_recount(are_subjects boolean[], accounts text[], lasts text[]) RETURNS void LANGUAGE plpgsql
SET jit = off AS $$
DECLARE
    deleted CONSTANT smallint := 3;
    mark CONSTANT text := convert_from(decode('efb790', 'hex'), 'UTF8');
BEGIN
    INSERT INTO sync_usage AS u
    SELECT a.is_subject, a.account, total.documents, total.bytes, statement_timestamp(), sync_position(pg_current_xact_id())
    FROM unnest(are_subjects, accounts, lasts) a (is_subject, account, last_name), LATERAL (
        SELECT coalesce(sum(part.documents), 0), coalesce(sum(part.bytes + sync_version_bytes(r.low, r.high)), 0)
        FROM (
            SELECT a.account COLLATE "C", a.last_name COLLATE "C" WHERE NOT a.is_subject
            UNION ALL SELECT (mark || a.account) COLLATE "C", (mark || a.last_name) COLLATE "C"
                WHERE NOT a.is_subject AND a.account <> ''
            UNION ALL SELECT o.name, o.name FROM sync_owners o WHERE a.is_subject AND o.owner = a.account
        ) r (low, high), LATERAL (
            SELECT count(*) FILTER (WHERE NOT starts_with(d.name, mark)), coalesce(sum(d.bytes), 0) FROM sync_documents d
            WHERE d.name BETWEEN r.low AND r.high AND d.kind <> deleted
        ) part (documents, bytes)
    ) total (documents, bytes)
    ORDER BY a.is_subject, a.account COLLATE "C"
    ON CONFLICT (is_subject, account) DO UPDATE
    SET documents = excluded.documents, bytes = excluded.bytes, counted_at = excluded.counted_at, changed = excluded.changed
    WHERE u.counted_at < excluded.counted_at OR u.counted_at > clock_timestamp();
END
$$;
