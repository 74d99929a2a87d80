//! Identity providers, the authorization endpoint and revocation.
