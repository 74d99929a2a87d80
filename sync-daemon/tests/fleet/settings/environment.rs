//! libpq's environment variables and files.

use std::os::unix::fs::PermissionsExt;

use super::security::{PASSWORD, secure_postgres};
use crate::servers::has_servers;
use crate::support::Process;

/// The start must succeed if `cause` is empty, and otherwise fail with these words.
async fn check(store: &str, variables: &[(&str, &str)], cause: &str) {
    match Process::try_run(&["--store", store], variables).await {
        Ok(_) => assert_eq!(cause, "", "{store} and {variables:?} were accepted"),
        Err(log) => assert!(!cause.is_empty() && log.contains(cause), "{store} and {variables:?}: {log}"),
    }
}

/// The daemon ignored most variables, and so connected elsewhere than psql did, or with fewer checks.
#[tokio::test(flavor = "multi_thread")]
async fn variables_supply_what_the_url_leaves_out_or_are_refused() {
    let Some(postgres) = has_servers().then(secure_postgres) else { return };
    postgres.sql("CREATE SCHEMA notes AUTHORIZATION app").unwrap();
    let (port, dir) = (postgres.port().to_string(), postgres.data_dir().display().to_string());
    let [ca, other, chain, key] =
        ["ca.pem", "other.pem", "client.crt", "client.key"].map(|it| format!("{dir}/{it}"));
    let everything = [
        ("PGHOST", "127.0.0.1"),
        ("PGPORT", &port),
        ("PGUSER", "certified"),
        ("PGDATABASE", "postgres"),
        ("PGSSLMODE", "verify-full"),
        ("PGSSLROOTCERT", &ca),
        ("PGSSLCERT", &chain),
        ("PGSSLKEY", &key),
        ("PGSSLMAXPROTOCOLVERSION", "TLSv1.2"),
        ("PGOPTIONS", "-c search_path=notes"),
        ("PGAPPNAME", "named"),
        ("PGCONNECT_TIMEOUT", "30"),
    ];
    let daemon = Process::try_run(&["--store", "postgres://"], &everything).await.unwrap();
    let sessions = "SELECT DISTINCT usename, version FROM pg_stat_activity JOIN pg_stat_ssl USING (pid)";
    assert_eq!(
        postgres.sql(&format!("{sessions} WHERE application_name = 'named'")).unwrap(),
        "certified|TLSv1.2"
    );
    assert_eq!(postgres.sql("SELECT count(*) FROM notes.sync_store").unwrap(), "1");
    drop(daemon);

    let plain = format!("postgres://plain@127.0.0.1:{port}/postgres");
    let overridden = [
        ("PGHOST", "/none"),
        ("PGPORT", "1"),
        ("PGUSER", "none"),
        ("PGDATABASE", "none"),
        ("PGSSLMODE", "require"),
    ];
    check(&format!("{plain}?sslmode=disable"), &overridden, "").await;
    check(&plain.replace("127.0.0.1", "db.invalid"), &[("PGHOSTADDR", "127.0.0.1")], "").await;
    for (variable, cause) in [
        (("PGSSLMODE", "require"), "pg_hba.conf"),
        (("PGREQUIRESSL", "1"), "pg_hba.conf"),
        (("PGSSLROOTCERT", &other), "UnknownIssuer"),
        (("PGCHANNELBINDING", "require"), "cannot use the database"),
        (("PGSSLMODE", "yes"), "PGSSLMODE must be"),
        (("PGCONNECT_TIMEOUT", "soon"), "PGCONNECT_TIMEOUT must be"),
        (("PGGSSENCMODE", "require"), "PGGSSENCMODE must be"),
        (("PGTARGETSESSIONATTRS", "standby"), "PGTARGETSESSIONATTRS must be"),
        (("PGSSLNEGOTIATION", "direct"), "needs sslmode=require"),
        (("PGSSLKEY", &key), "needs sslcert"),
        (("PGSERVICE", "notes"), "PGSERVICE is not supported"),
        (("PGSSLCRL", "root.crl"), "PGSSLCRL is not supported"),
        (("PGREQUIREAUTH", "scram-sha-256"), "PGREQUIREAUTH is not supported"),
    ] {
        check(&plain, &[variable], cause).await;
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn the_password_file_and_the_certificates_in_the_home_directory_are_used() {
    let Some(postgres) = has_servers().then(secure_postgres) else { return };
    let (port, dir) = (postgres.port(), tempfile::tempdir().unwrap());
    let (passfile, certificates) = (dir.path().join(".pgpass"), dir.path().join(".postgresql"));
    let home = ("HOME", dir.path().to_str().unwrap());
    let set_mode = |mode| std::fs::set_permissions(&passfile, PermissionsExt::from_mode(mode)).unwrap();
    let escaped = PASSWORD.replace(':', "\\:");
    let lines = format!(
        "# *:*:*:*:no\n*:1:*:*:no\n*:*:*:other:no\n\\*:*:*:*:no\n127.0.0.1:{port}:*:app:{escaped}\r\n*:*:*:*:no"
    );
    std::fs::write(&passfile, lines).unwrap();
    let store = format!("postgres://app@127.0.0.1:{port}/postgres?sslmode=require");
    set_mode(0o644);
    check(&store, &[home], "chmod 600").await;
    set_mode(0o600);
    check(&store, &[home], "").await;
    check(&store, &[("PGPASSFILE", passfile.to_str().unwrap())], "").await;
    check(&store, &[home, ("PGPASSWORD", "wrong")], "password authentication failed").await;

    std::fs::create_dir(&certificates).unwrap();
    let install =
        |from: &str, to: &str| std::fs::copy(postgres.data_dir().join(from), certificates.join(to)).unwrap();
    install("other.pem", "root.crt");
    check(&store, &[home], "UnknownIssuer").await;
    for (from, to) in
        [("ca.pem", "root.crt"), ("client.crt", "postgresql.crt"), ("client.key", "postgresql.key")]
    {
        install(from, to);
    }
    postgres.sql("CREATE SCHEMA AUTHORIZATION certified").unwrap();
    let certified = store.replace("app@", "certified@").replace("require", "verify-full&schema=certified");
    check(&certified, &[home], "").await;
    install("ca.pem", "root.crl");
    check(&store, &[home], "revocation lists are not supported").await;
}
