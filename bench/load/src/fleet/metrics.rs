//! Reads a daemon's readiness and metrics.

use std::net::SocketAddr;
use std::time::Duration;

use anyhow::Context;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;

/// A daemon's metrics at one moment.
#[derive(Debug)]
pub struct Metrics(String);

impl Metrics {
    pub async fn scrape(address: SocketAddr) -> anyhow::Result<Self> {
        get(address, "/metrics").await.map(Metrics)
    }

    /// The value of a series, which is named with its labels and without the prefix `sync_daemon_`.
    pub fn value(&self, series: &str) -> anyhow::Result<f64> {
        let start = format!("sync_daemon_{series} ");
        let value = self.0.lines().find_map(|line| line.strip_prefix(&start));
        Ok(value.with_context(|| format!("the daemon has no metric {series}"))?.parse()?)
    }
}

pub async fn until_ready(address: SocketAddr) {
    while get(address, "/readyz").await.is_err() {
        tokio::time::sleep(Duration::from_millis(20)).await;
    }
}

/// The body of a successful response.
async fn get(address: SocketAddr, path: &str) -> anyhow::Result<String> {
    let (mut stream, mut response) = (TcpStream::connect(address).await?, String::new());
    stream.write_all(format!("GET {path} HTTP/1.0\r\nHost: {address}\r\n\r\n").as_bytes()).await?;
    stream.read_to_string(&mut response).await?;
    let (head, body) = response.split_once("\r\n\r\n").context("the response is incomplete")?;
    anyhow::ensure!(head.split(' ').nth(1) == Some("200"), "GET {path} has failed: {body}");
    Ok(body.to_owned())
}
