//! Connecting to the database: passwords, TLS, poolers and wrong settings.
