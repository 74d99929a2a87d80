//! Makes doc tests of the Rust examples in the README and in `docs/`.

/// Declares an item for each page, with the page as its documentation.
macro_rules! pages {
    ($($name:ident: $path:literal,)*) => {
        $(
            #[cfg(doctest)]
            #[doc = include_str!(concat!("../../", $path))]
            mod $name {}
        )*

        #[test]
        fn every_page_is_listed() -> std::io::Result<()> {
            for entry in std::fs::read_dir(concat!(env!("CARGO_MANIFEST_DIR"), "/../docs"))? {
                let page = format!("docs/{}", entry?.file_name().to_string_lossy());
                assert!(!page.ends_with(".md") || [$($path),*].contains(&page.as_str()), "{page} is not listed");
            }
            Ok(())
        }
    };
}

pages! {
    readme: "README.md",
    api: "docs/api.md",
    attachments: "docs/attachments.md",
    authors: "docs/authors.md",
    backup: "docs/backup.md",
    benchmarks: "docs/benchmarks.md",
    browsers: "docs/browsers.md",
    changes: "docs/changes.md",
    clients: "docs/clients.md",
    concepts: "docs/concepts.md",
    configuration: "docs/configuration.md",
    console: "docs/console.md",
    daemon: "docs/daemon.md",
    deployments: "docs/deployments.md",
    design: "docs/design.md",
    documents: "docs/documents.md",
    editors: "docs/editors.md",
    external_protocol: "docs/external-protocol.md",
    fleet: "docs/fleet.md",
    formats: "docs/formats.md",
    guarantees: "docs/guarantees.md",
    http: "docs/http.md",
    access: "docs/access.md",
    identity: "docs/identity.md",
    index: "docs/index.md",
    installing: "docs/installing.md",
    javascript: "docs/javascript.md",
    javascript_bindings: "docs/javascript-bindings.md",
    javascript_loading: "docs/javascript-loading.md",
    javascript_rich_text: "docs/javascript-rich-text.md",
    javascript_storage: "docs/javascript-storage.md",
    javascript_sync: "docs/javascript-sync.md",
    javascript_testing: "docs/javascript-testing.md",
    javascript_workspaces: "docs/javascript-workspaces.md",
    leases: "docs/leases.md",
    migrating: "docs/migrating.md",
    monitoring: "docs/monitoring.md",
    operations: "docs/operations.md",
    pairing: "docs/pairing.md",
    peers: "docs/peers.md",
    python: "docs/python.md",
    quotas: "docs/quotas.md",
    deleting: "docs/deleting.md",
    replication: "docs/replication.md",
    retention: "docs/retention.md",
    rich_text_format: "docs/rich-text-format.md",
    rooms: "docs/rooms.md",
    scaling: "docs/scaling.md",
    security: "docs/security.md",
    store: "docs/store.md",
    summary: "docs/SUMMARY.md",
    syncing: "docs/syncing.md",
    testing: "docs/testing.md",
    known_bugs: "docs/known-bugs.md",
    testing_external: "docs/testing-external.md",
    testing_live: "docs/testing-live.md",
    typed: "docs/typed.md",
    types: "docs/types.md",
    upgrading: "docs/upgrading.md",
    json: "docs/json.md",
    moves: "docs/moves.md",
    values: "docs/values.md",
    vault_format: "docs/vault-format.md",
    vaults: "docs/vaults.md",
    versions: "docs/versions.md",
    webhooks: "docs/webhooks.md",
    writers: "docs/writers.md",
    hosting: "docs/hosting.md",
    modeling: "docs/modeling.md",
    sites: "docs/sites.md",
    sizing: "docs/sizing.md",
    stability: "docs/stability.md",
    troubleshooting: "docs/troubleshooting.md",
    yjs: "docs/yjs.md",
}
