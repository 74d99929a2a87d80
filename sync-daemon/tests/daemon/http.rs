//! HTTP details, proxies and certificates.
