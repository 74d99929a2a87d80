//! What proxies and tunnels say about the client of a request.

use hyper::HeaderMap;
use sync_daemon_engine::net::address::{is_loopback, split_port};

/// The headers besides `Forwarded` that hold the address of a client, or a list with one for each hop.
const ADDRESS_HEADERS: [&str; 16] = [
    "cf-connecting-ip",
    "client-ip",
    "cloudfront-viewer-address",
    "do-connecting-ip",
    "fastly-client-ip",
    "fly-client-ip",
    "forwarded-for",
    "true-client-ip",
    "x-appengine-user-ip",
    "x-azure-clientip",
    "x-client-ip",
    "x-cluster-client-ip",
    "x-envoy-external-address",
    "x-forwarded-for",
    "x-original-forwarded-for",
    "x-real-ip",
];

/// Whether a proxy names a client or a hop that is not known to be on this machine.
///
/// A client can send these headers too, and proxies append to them. So every entry counts, and none makes up for another.
pub fn reports_remote_client(headers: &HeaderMap) -> bool {
    headers.iter().any(|(name, value)| {
        let text = || String::from_utf8_lossy(value.as_bytes());
        match name.as_str() {
            // RFC 7239. Quotes do not group here, or one that a client leaves open would hide what a proxy appends.
            "forwarded" => text()
                .split([',', ';'])
                .filter_map(|pair| pair.split_once('='))
                .any(|(key, node)| key.trim().eq_ignore_ascii_case("for") && is_remote(node)),
            name => ADDRESS_HEADERS.contains(&name) && text().split([',', ' ', '\t']).any(is_remote),
        }
    })
}

/// `unknown`, an obfuscated name and all else that is no address may stand for anybody.
fn is_remote(node: &str) -> bool {
    let node = node.trim().trim_matches('"');
    // nginx writes `unix:` for the client of a Unix socket.
    !(node.is_empty() || node == "unix:" || is_loopback(split_port(node).0))
}

#[cfg(test)]
mod tests {
    use hyper::header::HeaderValue;

    use super::*;

    const LOCAL: [&str; 9] = [
        "127.0.0.1",
        "127.8.9.1:52144",
        "::1",
        "[::1]",
        "[::1]:52144",
        "0:0:0:0:0:0:0:1",
        "::ffff:127.0.0.1",
        "localhost",
        "unix:",
    ];
    const REMOTE: [&str; 12] = [
        "203.0.113.7",
        "203.0.113.7:52144",
        "192.168.1.20",
        "2001:db8::1",
        "[2001:db8::1]:52144",
        "2001:db8::1:52144",
        "::ffff:203.0.113.7",
        "fe80::1%eth0",
        "unknown",
        "_hidden",
        "127.0.0.1.example",
        "büro",
    ];

    fn reports(name: &'static str, lines: &[String]) -> bool {
        let mut headers = HeaderMap::new();
        for line in lines {
            headers.append(name, HeaderValue::from_bytes(line.as_bytes()).unwrap());
        }
        reports_remote_client(&headers)
    }

    #[test]
    fn a_client_is_remote_exactly_if_one_of_its_hops_is() {
        let nodes = || LOCAL.into_iter().chain(REMOTE);
        let chains = nodes().flat_map(|first| nodes().map(move |second| vec![first, second]));
        for hops in chains.chain(nodes().map(|only| vec![only])) {
            let expected = hops.iter().any(|hop| REMOTE.contains(hop));
            let forms = [
                ("forwarded", "for=HOP"),
                ("forwarded", "by=192.0.2.1; For=\"HOP\";host=sync.example;proto=https"),
            ];
            for (name, form) in forms.into_iter().chain(ADDRESS_HEADERS.map(|name| (name, "HOP"))) {
                let entries = Vec::from_iter(hops.iter().map(|hop| form.replace("HOP", hop)));
                for lines in [vec![entries.join(",")], vec![entries.join(", ")], entries] {
                    assert_eq!(reports(name, &lines), expected, "{name}: {lines:?}");
                }
            }
        }
    }

    #[test]
    fn only_the_addresses_of_clients_count() {
        for (name, line, expected) in [
            ("forwarded", "host=app.test;proto=https", false),
            ("forwarded", "host=\"open, for=203.0.113.7", true),
            ("x-forwarded-for", "", false),
            ("x-forwarded-host", "app.test", false),
        ] {
            assert_eq!(reports(name, &[line.to_owned()]), expected, "{name}: {line}");
        }
    }
}
