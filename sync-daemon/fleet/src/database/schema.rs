//! Creates and migrates the tables.

use std::time::Duration;

use sync_daemon_store::throttle::warn_throttled;

use super::pool::{Pool, QueryError};

/// The script at index N leads from format N to format N + 1. A released script never changes.
const MIGRATIONS: [&str; 2] = [
    concat!(include_str!("schema.sql"), include_str!("restore.sql"), include_str!("services.sql")),
    concat!(include_str!("epochs.sql"), include_str!("commits.sql"), include_str!("attachments.sql")),
];
/// PostgreSQL 13 has the 64-bit transaction ids on which the change feed rests.
const OLDEST_SERVER: i32 = 130_000;
/// The advisory lock under which daemons that start together take turns.
const LOCK: i64 = 0x7379_6e63_5f64_626d;
/// How long a migration waits for a table. The commits of running daemons queue behind it meanwhile.
const LOCK_TIMEOUT: &str = "250ms";
/// How long it then lets them work.
const RETRY_AFTER: Duration = Duration::from_secs(1);
/// The SQLSTATEs of a lock timeout and of a deadlock.
const LOCKED: [&str; 2] = ["55P03", "40P01"];
/// The sessions that have been using the tables for a while. The server hides since when those of other roles have.
const LOCK_HOLDERS: &str = "
    SELECT coalesce(string_agg(DISTINCT trim(a.application_name || ' (process ' || pid || ')'), ', '), 'unknown')
    FROM pg_locks l JOIN pg_stat_activity a USING (pid) JOIN pg_class c ON c.oid = l.relation
    WHERE l.granted AND a.datname = current_database() AND starts_with(c.relname, 'sync_') AND pg_table_is_visible(c.oid)
        AND coalesce(a.xact_start < now() - interval '250 ms', true)";
/// The roles that have rights on the tables, and that the owner's default privileges name.
const DEFAULT_GRANTEES: &str = "
    SELECT string_agg(DISTINCT CASE a.grantee WHEN 0 THEN 'PUBLIC' ELSE a.grantee::regrole::text END, ', ')
    FROM pg_class c, aclexplode(c.relacl) a, pg_default_acl d, aclexplode(d.defaclacl) given
    WHERE starts_with(c.relname, 'sync_') AND pg_table_is_visible(c.oid) AND a.grantee <> c.relowner
        AND d.defaclrole = c.relowner AND d.defaclnamespace IN (0, c.relnamespace) AND given.grantee = a.grantee";

/// Creates the tables, or brings them to the latest format. Returns the name of their schema.
pub(super) async fn migrate(pool: &Pool) -> Result<String, QueryError> {
    check_server(pool).await?;
    let (schema, found) = (first_schema(pool).await?, format(pool).await?);
    if found == 0 && pool.query_one("SELECT to_regclass('sync_store') IS NOT NULL", &[]).await?.try_get(0)? {
        tracing::warn!(
            schema,
            "creating a new store in the first schema of the search path; a later schema has another"
        );
    }
    migrate_from(pool, found).await?;
    // In an existing store, other members or a backup job may rely on these rights.
    let roles: Option<String> = pool.query_one(DEFAULT_GRANTEES, &[]).await?.try_get(0)?;
    if let Some(roles) = roles {
        tracing::warn!(
            roles,
            schema,
            "default privileges let other roles use the tables of the store; revoke their rights"
        );
    }
    Ok(schema)
}

/// Migrates the tables that a running daemon uses, which may have been replaced by older ones. It creates none, because
/// a dump may be about to be loaded.
pub(super) async fn migrate_existing(pool: &Pool, schema: &str) -> Result<(), QueryError> {
    let is_first = first_schema(pool).await? == schema;
    match format(pool).await? {
        found if found > 0 && is_first => migrate_from(pool, found).await,
        _ => Err(QueryError::new(format!("the schema {schema} no longer has the tables of the store"))),
    }
}

async fn migrate_from(pool: &Pool, found: usize) -> Result<(), QueryError> {
    if found > MIGRATIONS.len() {
        let known = MIGRATIONS.len();
        return Err(QueryError::new(format!(
            "its tables have format {found}, and this version reads formats up to {known}; nothing was changed"
        )));
    }
    for (from, script) in MIGRATIONS.iter().enumerate().skip(found) {
        let revoke = if found == 0 { include_str!("revoke_defaults.sql") } else { "" };
        let done = run_when_unlocked(pool, &format!("{script};\n{revoke}")).await;
        // Another daemon may have been first, which makes the script fail as a whole.
        if done.is_err() && format(pool).await? <= from {
            done.map_err(with_advice)?;
        }
    }
    add_column_of_copies(pool).await
}

/// Members of release 0.6.0 select this column, and put the compact copy of a large row into it. It has no format number.
async fn add_column_of_copies(pool: &Pool) -> Result<(), QueryError> {
    // Even an `ALTER TABLE` that does nothing needs the owner and an exclusive lock.
    let exists =
        "SELECT 1 FROM pg_attribute WHERE attrelid = 'sync_deltas'::regclass AND attname = 'compact'";
    if !pool.query(exists, &[]).await?.is_empty() {
        return Ok(());
    }
    run_when_unlocked(pool, "ALTER TABLE sync_deltas ADD IF NOT EXISTS compact bytea")
        .await
        .map_err(with_advice)
}

/// Runs a migration, and tries again for as long as another session, such as that of `pg_dump`, keeps its tables locked.
async fn run_when_unlocked(pool: &Pool, script: &str) -> Result<(), QueryError> {
    let script = format!(
        "SET LOCAL statement_timeout = 0; SELECT pg_advisory_xact_lock({LOCK});
        SET LOCAL lock_timeout = '{LOCK_TIMEOUT}'; {script}"
    );
    loop {
        match pool.script(&script).await {
            Err(error) if error.code().is_some_and(|code| LOCKED.contains(&code)) => {}
            done => return done,
        }
        let sessions: String = pool.query_one(LOCK_HOLDERS, &[]).await?.try_get(0)?;
        warn_throttled!(
            sessions,
            "the migration of the tables waits for other sessions to release their locks"
        );
        tokio::time::sleep(RETRY_AFTER).await;
    }
}

/// Says what to do about a missing privilege or function.
pub(super) fn with_advice(error: QueryError) -> QueryError {
    match error.code() {
        Some("42501") => QueryError::new(format!(
            "{error}; make the role the owner of the database, or grant it CREATE on the schema"
        )),
        Some("42883") => QueryError::new(format!(
            "{error}; the tables were copied without their functions, so dump the whole database or schema \
             (pg_dump without -t), and load that into an empty one"
        )),
        _ => error,
    }
}

/// The schema in which the tables belong. The server skips a schema that does not exist or that the role may not use,
/// which would make this daemon join the fleet of the next one.
async fn first_schema(pool: &Pool) -> Result<String, QueryError> {
    let row = pool.query_one("SELECT current_schema()::text, current_setting('search_path')", &[]).await?;
    let (schema, path): (Option<String>, &str) = (row.try_get(0)?, row.try_get(1)?);
    let named = path.split(',').next().unwrap_or_default().trim().trim_matches('"');
    let is_named = |schema: &String| named == "$user" || named.eq_ignore_ascii_case(schema);
    schema.filter(is_named).ok_or_else(|| {
        QueryError::new(format!(
            "the first schema of the search path {path} does not exist, or the role may not use it; create the schema that \
             the URL or the role's search path names, and let the role own it"
        ))
    })
}

async fn check_server(pool: &Pool) -> Result<(), QueryError> {
    let settings = "SELECT current_setting('server_version_num')::int, current_setting('server_encoding')";
    let row = pool.query_one(settings, &[]).await?;
    let (version, encoding): (i32, &str) = (row.try_get(0)?, row.try_get(1)?);
    if version < OLDEST_SERVER {
        Err(QueryError::new(format!(
            "it runs PostgreSQL {}, and version 13 or later is required",
            version / 10_000
        )))
    } else if !["UTF8", "SQL_ASCII"].contains(&encoding) {
        Err(QueryError::new(format!("its encoding is {encoding}; create the database with ENCODING 'UTF8'")))
    } else {
        Ok(())
    }
}

/// The format of the tables in the first schema; 0 if it has none.
async fn format(pool: &Pool) -> Result<usize, QueryError> {
    let exists = "SELECT to_regclass(quote_ident(current_schema()) || '.sync_store') IS NOT NULL";
    if !pool.query_one(exists, &[]).await?.try_get::<_, bool>(0)? {
        return Ok(0);
    }
    let format: i32 = pool.query_one("SELECT format FROM sync_store", &[]).await?.try_get(0)?;
    Ok(usize::try_from(format).unwrap_or(usize::MAX))
}
