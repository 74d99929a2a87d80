//! [`Proxy`]: the HTTP proxy that the environment names, and tunnels through it.

use std::io::{self, ErrorKind};
use std::net::IpAddr;
use std::sync::LazyLock;

use http::Uri;
use hyper_util::client::proxy::matcher::{Intercept, Matcher};
use percent_encoding::{NON_ALPHANUMERIC, percent_decode_str, percent_encode};
use sync_daemon_store::platform::TcpStream;
use tokio::io::{AsyncReadExt, AsyncWriteExt};

use super::happy_eyeballs;
use crate::net::address::{join_port, split_port};

/// The longest answer to `CONNECT`, in bytes.
const MAX_HEAD: usize = 16 << 10;

/// `ALL_PROXY` is not read, because it usually names a SOCKS proxy.
static SETTINGS: LazyLock<Settings> = LazyLock::new(|| {
    let variable = |name: &str| {
        let values = [name.to_owned(), name.to_lowercase()].into_iter().flat_map(std::env::var);
        values.map(|value| value.trim().to_owned()).find(|value| !value.is_empty())
    };
    let https = variable("HTTPS_PROXY");
    let http = variable("HTTP_PROXY").or_else(|| https.clone());
    Settings { https, http, exceptions: variable("NO_PROXY").unwrap_or_default() }
});

struct Settings {
    https: Option<String>,
    http: Option<String>,
    exceptions: String,
}

impl Settings {
    fn proxy(&self, host: &str, port: u16, is_tls: bool) -> Option<Proxy> {
        let url = if is_tls { &self.https } else { &self.http }.as_deref()?;
        let uri = Uri::builder()
            .scheme("https")
            .authority(join_port(host, port))
            .path_and_query("/")
            .build()
            .ok()?;
        // The library knows neither ports nor spaces, and applies `*` only to names.
        let entries = self.exceptions.split([',', ' ']);
        let entries =
            entries.map(|entry| if entry.contains('/') { (entry, None) } else { split_port(entry) });
        let entries = entries.filter(|(_, only)| only.is_none_or(|only| only.parse() == Ok(port)));
        let hosts = Vec::from_iter(
            entries.map(|(host, _)| host.trim_start_matches("*.")).filter(|it| !it.is_empty()),
        );
        let intercept =
            |url: &str| Matcher::builder().all(url).no(hosts.join(",")).build_lossy().intercept(&uri);
        // The library ignores a URL that it cannot parse, so the exceptions are tested with one that it can.
        let is_used = !hosts.contains(&"*") && intercept("http://proxy").is_some();
        is_used.then(|| Proxy(intercept(&escape_login(url))))
    }
}

/// Escapes the user name and the password of a URL, which people often leave as they are.
fn escape_login(url: &str) -> String {
    let (scheme, rest) = url.split_once("://").unwrap_or(("http", url));
    let Some((login, host)) = rest.rsplit_once('@') else { return url.to_owned() };
    let escape =
        |part| percent_encode(&Vec::from_iter(percent_decode_str(part)), NON_ALPHANUMERIC).to_string();
    format!("{scheme}://{}@{host}", Vec::from_iter(login.splitn(2, ':').map(escape)).join(":"))
}

/// It is `None` if its URL is not valid.
#[derive(Debug)]
pub struct Proxy(Option<Intercept>);

impl Proxy {
    /// The proxy through which to reach a host, if any. This machine's own services are always reached directly.
    pub fn of(host: &str, port: u16, is_tls: bool) -> Option<Proxy> {
        let is_loopback = host.parse().is_ok_and(|ip: IpAddr| ip.is_loopback() || ip.is_unspecified());
        if is_loopback || host == "localhost" || host.ends_with(".localhost") || cfg!(feature = "simulation")
        {
            return None;
        }
        SETTINGS.proxy(host, port, is_tls)
    }

    /// Opens a tunnel. The proxy resolves the host's name.
    pub async fn tunnel(&self, host: &str, port: u16) -> io::Result<TcpStream> {
        let proxy = self
            .0
            .as_ref()
            .ok_or_else(|| io::Error::other("HTTPS_PROXY or HTTP_PROXY is not a valid URL"))?;
        // The library has removed the password from this URI.
        let failed =
            |error: io::Error| io::Error::other(format!("the proxy {} has failed: {error}", proxy.uri()));
        Proxy::connect(proxy, &join_port(host, port)).await.map_err(failed)
    }

    async fn connect(intercept: &Intercept, authority: &str) -> io::Result<TcpStream> {
        let proxy = intercept.uri();
        if proxy.scheme_str() != Some("http") {
            return Err(io::Error::other("only http:// proxies are supported; see HTTPS_PROXY and NO_PROXY"));
        }
        let host = proxy.host().unwrap_or_default().trim_matches(['[', ']']);
        let addresses = happy_eyeballs::resolve(host, proxy.port_u16().unwrap_or(80)).await?;
        let mut stream = happy_eyeballs::race(addresses, TcpStream::connect).await?;

        let login = intercept.basic_auth().and_then(|value| value.to_str().ok());
        let login = login.map(|value| format!("Proxy-Authorization: {value}\r\n")).unwrap_or_default();
        let request = format!("CONNECT {authority} HTTP/1.1\r\nHost: {authority}\r\n{login}\r\n");
        stream.write_all(request.as_bytes()).await?;
        match read_status(&mut stream).await? {
            200..300 => Ok(stream),
            407 => Err(io::Error::other("it wants a valid user name and password in its URL (407)")),
            status => {
                Err(io::Error::other(format!("it answered {status} when asked to connect to {authority}")))
            }
        }
    }
}

/// Reads the head of a response byte by byte, because whatever follows belongs to the tunnel.
async fn read_status(stream: &mut TcpStream) -> io::Result<u16> {
    let not_http = || io::Error::new(ErrorKind::InvalidData, "its answer is not HTTP");
    let mut head = Vec::new();
    while head.len() < MAX_HEAD {
        head.push(stream.read_u8().await?);
        if head.ends_with(b"\n") {
            let mut headers = [httparse::EMPTY_HEADER; 64];
            let mut response = httparse::Response::new(&mut headers);
            if response.parse(&head).map_err(|_| not_http())?.is_complete() {
                return response.code.ok_or_else(not_http);
            }
        }
    }
    Err(not_http())
}

#[cfg(test)]
mod tests {
    use super::*;

    fn proxy(url: &str, exceptions: &str, host: &str) -> Option<Proxy> {
        Settings { https: Some(url.into()), http: None, exceptions: exceptions.into() }.proxy(host, 443, true)
    }

    #[test]
    fn exceptions_are_read_as_people_write_them() {
        for (exceptions, host, is_used) in [
            ("*", "192.0.2.1", false),
            ("a.test b.test", "b.test", false),
            ("*.test", "a.test", false),
            ("a.test:443", "a.test", false),
            ("a.test:80", "a.test", true),
            ("192.0.2.0/24, 2001:db8::/32", "2001:db8::1", false),
            ("", "a.test", true),
        ] {
            assert_eq!(proxy("proxy:3128", exceptions, host).is_some(), is_used, "{exceptions}");
        }
    }

    #[test]
    fn a_login_needs_no_escapes_and_a_bad_url_is_not_ignored() {
        for url in [r"http://DOM\ada:p@s#s^@proxy:1", "http://DOM%5Cada:p%40s%23s%5E@proxy:1"] {
            let intercept = proxy(url, "", "a.test").unwrap().0.unwrap();
            let login = format!("Basic {}", data_encoding::BASE64.encode(br"DOM\ada:p@s#s^"));
            assert_eq!(intercept.uri(), "http://proxy:1/");
            assert_eq!(intercept.basic_auth().unwrap(), &login);
        }
        assert!(proxy("http://not a url", "", "a.test").unwrap().0.is_none());
    }
}
