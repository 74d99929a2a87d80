//! Counts what is stored for the accounts of quotas, and keeps the owners of documents.

use std::sync::Arc;

use crdt::sync::DocId;
use sync_daemon_store::reserved;
use sync_daemon_store::storage::accounts::{Account, Amount};
use sync_daemon_store::storage::services::Owned;
use tokio_postgres::Row;
use tokio_postgres::types::Type;

use super::documents::{has_name, last_with_prefix, name, number};
use super::{Database, QueryError};

/// [`Services`](sync_daemon_store::storage::services::Services) describes these methods.
impl Database {
    pub(crate) async fn claim(&self, owners: Vec<(DocId, Arc<str>)>) -> Result<(), QueryError> {
        // The parts of an attachment go to the owner of their document.
        let statement = "
            INSERT INTO sync_owners
            SELECT c.name, coalesce((SELECT owner FROM sync_owners o WHERE o.name = c.doc), c.owner)
            FROM unnest($1, $2, $3) c (name, owner, doc) ORDER BY 1 ON CONFLICT DO NOTHING";
        let (names, owners): (Vec<_>, Vec<_>) =
            owners.iter().map(|(doc, owner)| (doc.as_str(), &**owner)).unzip();
        let docs = Vec::from_iter(names.iter().map(|name| reserved::owner_name(name)));
        let parameters = [&names, &owners, &docs].map(|texts| (texts as _, Type::TEXT_ARRAY));
        self.pool.query(statement, &parameters).await.map(drop)
    }

    pub(crate) async fn owners(&self, docs: Vec<DocId>) -> Result<Vec<Owned>, QueryError> {
        let statement = "
            SELECT d.name, (SELECT owner FROM sync_owners o WHERE o.name = d.name) FROM sync_documents d
            WHERE d.name = ANY ($1)";
        let names = Vec::from_iter(docs.iter().map(DocId::as_str));
        let owned = |row: &Row| Ok((name(row)?, row.try_get::<_, Option<&str>>(1)?.map(Arc::from)));
        self.pool.query(statement, &[(&names, Type::TEXT_ARRAY)]).await?.iter().map(owned).collect()
    }

    pub(crate) async fn accounts(
        &self,
        parents: Vec<String>,
        with_owners: bool,
    ) -> Result<Vec<Account>, QueryError> {
        let statement = "
            SELECT p.prefix || split_part(substr(d.name, length(p.prefix) + 1), '/', 1) || '/', false
            FROM unnest($1, $2) p (prefix, last_name) JOIN sync_documents d ON d.name BETWEEN p.prefix AND p.last_name
            WHERE strpos(substr(d.name, length(p.prefix) + 1), '/') > 0
            UNION SELECT owner, true FROM sync_owners WHERE $3";
        let lasts = Vec::from_iter(parents.iter().map(|prefix| last_with_prefix(prefix)));
        let parameters = [
            (&parents as _, Type::TEXT_ARRAY),
            (&lasts as _, Type::TEXT_ARRAY),
            (&with_owners as _, Type::BOOL),
        ];
        self.pool.query(statement, &parameters).await?.iter().map(account).collect()
    }

    pub(crate) async fn recount(&self, accounts: &[Account]) -> Result<(), QueryError> {
        let (are_subjects, names): (Vec<bool>, Vec<String>) =
            accounts.iter().cloned().map(<(bool, String)>::from).unzip();
        let lasts = Vec::from_iter(names.iter().map(|name| last_with_prefix(name)));
        let parameters = [
            (&are_subjects as _, Type::BOOL_ARRAY),
            (&names as _, Type::TEXT_ARRAY),
            (&lasts as _, Type::TEXT_ARRAY),
        ];
        self.pool.query("SELECT sync_recount($1, $2, $3)", &parameters).await.map(drop)
    }

    pub(crate) async fn totals(&self, since: u64) -> Result<(Vec<(Account, Amount)>, u64), QueryError> {
        let statement = "
            SELECT u.account, u.is_subject, u.documents, u.bytes, horizon
            FROM sync_horizon() horizon LEFT JOIN sync_usage u ON u.changed >= $1";
        let rows = self.pool.query(statement, &[(&since.cast_signed(), Type::INT8)]).await?;
        let total =
            |row: &Row| Ok((account(row)?, Amount { documents: number(row, 2)?, bytes: number(row, 3)? }));
        let totals: Result<_, QueryError> = rows.iter().filter(|row| has_name(row)).map(total).collect();
        Ok((totals?, rows.first().map_or(Ok(since), |row| number(row, 4))?))
    }
}

/// Reads a name, and whether it is that of a subject.
fn account(row: &Row) -> Result<Account, QueryError> {
    Ok(Account::from((row.try_get::<_, bool>(1)?, row.try_get::<_, String>(0)?)))
}
