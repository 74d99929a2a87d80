//! Moving data between the embedded store and PostgreSQL.
