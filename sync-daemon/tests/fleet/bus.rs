//! The bus: passwords, TLS and Redis Cluster.
