//! The URLs that people paste.

use std::fmt::{Debug, Display};
use std::str::FromStr;

use sync_daemon::fleet::{BadUrl, BusUrl, StoreUrl};

/// Each URL must print as expected, or fail with the expected words. Every part of a password contains `pw`.
fn check<Url: FromStr<Err = BadUrl> + Display + Debug>(cases: &[(&str, Result<&str, &str>)]) {
    for (text, expected) in cases {
        let parsed = text.parse::<Url>();
        assert!(!format!("{parsed:?}").contains("pw"), "{parsed:?}");
        match (parsed, expected) {
            (Ok(url), Ok(printed)) => assert_eq!(url.to_string(), *printed),
            (Err(error), Err(words)) => assert!(error.to_string().contains(words), "{text}: {error}"),
            (parsed, _) => panic!("{text}: {parsed:?}"),
        }
    }
}

#[test]
fn database_urls_are_read_and_print_without_their_passwords() {
    for accepted in [
        "postgresql://a:***@db.example/notes?sslmode=require&channel_binding=require&options=endpoint=ep-1",
        "postgres://postgres.ref:***@db.example:6543/postgres?sslmode=require&supa=base-pooler.x&pgbouncer=true",
        "postgres://a:***@db.example/notes?schema=public&connection_limit=1&pool_timeout=0",
        "postgres://a@one.example:1,[::1]:2/notes?target_session_attrs=read-write&connect_timeout=0",
        "postgres://a@db.example?sslrootcert=system&gssencmode=disable",
        "postgresql://doadmin:***@db-do-user-1-0.db.example:25060/defaultdb?sslmode=require",
        "postgres://u1:***@c1.cluster-x.us-east-1.rds.example:5432/d1",
        "postgres://a:***@db.rds.example/notes?sslmode=verify-full&sslrootcert=global-bundle.pem",
        "postgres://a@db.example?sslcert=a.crt&sslkey=a.key&passfile=secret&hostaddr=192.0.2.1",
        "postgres:///notes?host=/run/postgresql",
        "postgres://a@%2Frun%2Fpostgresql/notes",
    ] {
        check::<StoreUrl>(&[(&accepted.replace("***", "pw%2F"), Ok(accepted))]);
    }
    check::<StoreUrl>(&[
        (" PostgreSQL://a:pw@pw/pw#pw?pw:pw@db/notes\r\n", Ok("postgresql://a:***@db/notes")),
        ("postgres://db/notes?user=a@server&password=pw", Ok("postgres://a%40server:***@db/notes")),
        ("host=db password=pw", Err("expected a URL such as postgres://")),
        ("redis://a:pw@db", Err("expected a URL such as postgres://")),
        ("postgres://a:pw/notes", Err("expected a port")),
        ("postgres://a:pw@pw?pw=pw@db", Err("%3F")),
        ("postgres://a:pw@db?sslmod=require", Err("sslmod is not supported")),
        ("postgres://a:pw@db?sslpassword=pw", Err("sslpassword is not supported")),
        ("postgres://a:pw@db?sslcrl=root.crl", Err("sslcrl is not supported")),
        ("postgres://a:pw@db?service=notes", Err("service is not supported")),
        ("postgres://a:pw@db?sslcertmode=require", Err("sslcertmode must be")),
        ("postgres://a:pw@db?hostaddr=db", Err("hostaddr must be an IP address")),
        ("postgres://a:pw@one,two?hostaddr=::1", Err("one entry for each host")),
        ("postgres://a:pw@db?sslmode=yes", Err("sslmode must be")),
        ("postgres://a:pw@db?sslmode=require&sslrootcert=system", Err("needs sslmode=verify-full")),
        ("postgres://a:pw@db?gssencmode=require", Err("gssencmode must be")),
        ("postgres://a:pw@db?pool_size=many", Err("must be a whole number")),
        ("postgres://a:pw@db?target_session_attrs=standby", Err("must be read-write")),
    ]);
}

#[test]
fn bus_urls_are_read_and_print_without_their_passwords() {
    check::<BusUrl>(&[
        ("redis://cache", Ok("redis://cache")),
        ("REDIS://:pw/pw=@cache:1/0?family=0", Ok("redis://:***@cache:1/0")),
        ("rediss://default:pw@one, [::1]:2", Ok("rediss://default:***@one,[::1]:2")),
        ("valkey://pw@one?addr=two:2", Ok("valkey://:***@one,two:2")),
        ("redis://cache?password=pw&ssl=True", Ok("rediss://:***@cache")),
        (
            "rediss://cache?sslcert=A.crt&ssl_keyfile=A.key",
            Ok("rediss://cache?ssl_certfile=A.crt&ssl_keyfile=A.key"),
        ),
        ("redis+sentinel://:pw#pw@one,two:2/Main/0", Ok("redis+sentinel://:***@one,two:2/Main")),
        ("redis-sentinel://pw#pw@one/0#Main", Ok("redis-sentinel://:***@one/Main")),
        ("rediss-sentinel://one/0?sentinelMasterId=Main", Ok("rediss-sentinel://one/Main")),
        (
            "redis+sentinel://one/m?sentinel_password=pw@pw&ssl=true",
            Ok("rediss+sentinel://one/m?sentinel_password=***"),
        ),
        ("redis+sentinel://:pw@one/0", Err("expected one name of a primary")),
        ("redis://one?master_name=m", Err("needs a URL such as redis+sentinel://")),
        ("redis://cache?ssl_certfile=a.crt", Err("certificates need TLS")),
        ("rediss://cache?ssl_keyfile=a.key", Err("needs ssl_certfile")),
        ("rediss://:pw@cache#insecure", Err("only a database number")),
        ("cache:6379,password=pw", Err("expected a URL such as redis://")),
        ("redis://:pw@one,redis://:pw@two", Err("in one URL")),
        ("redis://:pw@", Err("the host is missing")),
        ("redis://:pw@cache:65536", Err("expected a port")),
        ("rediss://:pw@cache?ssl_cert_reqs=none", Err("ssl_cert_reqs is not supported")),
    ]);
}
