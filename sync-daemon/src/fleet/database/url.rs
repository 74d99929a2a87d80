//! [`StoreUrl`]: where the database is, and how to log in.

use std::str::FromStr;

use crate::fleet::BadUrl;

/// The address of a PostgreSQL database.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct StoreUrl(pub(super) tokio_postgres::Config);

impl FromStr for StoreUrl {
    type Err = BadUrl;

    fn from_str(text: &str) -> Result<Self, BadUrl> {
        text.parse().map(StoreUrl).map_err(|_| BadUrl("expected postgres://USER@HOST/DATABASE".to_owned()))
    }
}
