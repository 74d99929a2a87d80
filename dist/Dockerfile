# An image of sync-daemon. docs/production/hosting.md says what is not tested.
#
# Build it from the root of the repository:
#   docker build -f dist/Dockerfile -t sync-daemon .

FROM rust:1.100-bookworm AS build
WORKDIR /src
COPY . .
RUN cargo build --release --locked -p sync-daemon --bin sync-daemon

FROM debian:bookworm-slim
# The authorities are for connections to peers and identity providers, and curl is for the health check.
RUN apt-get update \
    && apt-get install -y --no-install-recommends ca-certificates curl \
    && rm -rf /var/lib/apt/lists/* \
    && groupadd --gid 10001 sync-daemon \
    && useradd --uid 10001 --gid 10001 --no-create-home --shell /usr/sbin/nologin sync-daemon \
    && install -d -o 10001 -g 10001 -m 0700 /data
COPY --from=build /src/target/release/sync-daemon /usr/local/bin/

USER 10001:10001
# On this address the daemon starts only with authentication (or --no-auth) and a certificate (or --insecure).
ENV SYNC_LISTEN=0.0.0.0:7420 SYNC_DATA_DIR=/data
VOLUME /data
EXPOSE 7420

# Works with and without TLS. The certificate does not name 127.0.0.1, so it is not verified.
HEALTHCHECK --interval=15s --timeout=5s --start-period=60s \
    CMD curl -fs "http://127.0.0.1:${SYNC_LISTEN##*:}/healthz" || curl -fsk "https://127.0.0.1:${SYNC_LISTEN##*:}/healthz" || exit 1

ENTRYPOINT ["sync-daemon"]
CMD ["run"]
