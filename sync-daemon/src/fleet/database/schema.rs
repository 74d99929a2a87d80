//! Creates and migrates the tables.

use tokio_postgres::types::Type;

use super::pool::{Pool, QueryError};
use crate::platform;

/// The script at index N leads from format N to format N + 1. A released script never changes.
const MIGRATIONS: [&str; 1] =
    [concat!(include_str!("schema.sql"), include_str!("restore.sql"), include_str!("services.sql"))];
/// PostgreSQL 13 has the 64-bit transaction ids on which the change feed rests.
const OLDEST_SERVER: i32 = 130_000;
/// The advisory lock under which daemons that start together take turns.
const LOCK: i64 = 0x7379_6e63_5f64_626d;

/// Brings the tables to the latest format.
pub(super) async fn migrate(pool: &Pool) -> Result<(), QueryError> {
    check_server(pool).await?;
    let found = format(pool).await?;
    if found > MIGRATIONS.len() {
        let known = MIGRATIONS.len();
        return Err(QueryError::new(format!(
            "its tables have format {found}, and this version reads formats up to {known}; nothing was changed"
        )));
    }
    for (from, script) in MIGRATIONS.iter().enumerate().skip(found) {
        let done = pool.script(&format!("SELECT pg_advisory_xact_lock({LOCK}); {script}")).await;
        // Another daemon may have been first, which makes the script fail as a whole.
        if done.is_err() && format(pool).await? <= from {
            done.map_err(with_advice)?;
        }
    }
    Ok(())
}

/// Says what a role needs to create the tables.
fn with_advice(error: QueryError) -> QueryError {
    let advice = match error.code() {
        Some("42501") => "make the role the owner of the database, or grant it CREATE on the schema",
        Some("3F000") => {
            "create the schema that the URL or the role's search path names, and let the role own it"
        }
        _ => return error,
    };
    QueryError::new(format!("{error}; {advice}"))
}

/// Makes the tables ready for a daemon. Returns the id of the store and the timeline of its feed.
pub(super) async fn prepare(pool: &Pool) -> Result<(u64, u64), QueryError> {
    migrate(pool).await?;
    let random = || platform::new_number().cast_signed();
    let row = pool
        .query_one("SELECT * FROM sync_open($1, $2)", &[(&random(), Type::INT8), (&random(), Type::INT8)])
        .await?;
    Ok((row.try_get::<_, i64>(0)?.cast_unsigned(), row.try_get::<_, i64>(1)?.cast_unsigned()))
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

/// The format of the tables; 0 if there are none.
async fn format(pool: &Pool) -> Result<usize, QueryError> {
    if !pool.query_one("SELECT to_regclass('sync_store') IS NOT NULL", &[]).await?.try_get::<_, bool>(0)? {
        return Ok(0);
    }
    let format: i32 = pool.query_one("SELECT format FROM sync_store", &[]).await?.try_get(0)?;
    Ok(usize::try_from(format).unwrap_or(usize::MAX))
}
