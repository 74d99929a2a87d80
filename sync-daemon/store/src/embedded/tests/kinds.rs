//! Tests of a build without Yjs and Automerge that opens a store with such documents.

use std::collections::BTreeMap;

use super::migration::write_store_of_kind;
use super::{committed, id, read, record};
use crate::embedded::kinds::Kinds;
use crate::embedded::*;

fn open_without_gateways(dir: &Path) -> Result<Opened, StartError> {
    Store::open_with(dir, Options { kinds: Kinds::WITHOUT_GATEWAYS, ..Options::default() })
}

fn contents(dir: &Path) -> BTreeMap<PathBuf, Vec<u8>> {
    let paths = std::fs::read_dir(dir).unwrap().map(|entry| entry.unwrap().path());
    let paths = paths.filter(|path| !path.ends_with("store.lock"));
    paths.map(|path| (path.clone(), std::fs::read(path).unwrap())).collect()
}

fn assert_refused_unchanged(dir: &Path, document: &str) {
    let before = contents(dir);
    let error = open_without_gateways(dir).unwrap_err().to_string();
    assert!(error.contains(document) && error.contains("`gateways`"), "{error}");
    assert!(!error.contains("damaged"), "{error}");
    let verified = verify::verify_with(Kinds::WITHOUT_GATEWAYS, dir, |_| Ok(()), |_| {});
    assert!(verified.unwrap_err().to_string().contains(document));
    assert!(contents(dir) == before, "the files were changed");
}

#[tokio::test]
async fn documents_of_a_missing_kind_are_found_in_the_log_and_in_the_tables() {
    for (kind, document) in [(Kind::YJS, "Yjs document \"d\""), (Kind::AUTOMERGE, "Automerge document \"d\"")]
    {
        let [dir, killed] = [(); 2].map(|()| tempfile::tempdir().unwrap());
        let opened = Store::open(dir.path()).unwrap();
        // Only the kind matters: the content is never decoded.
        opened.store.append(Record { kind, ..record(&mut crdt::Doc::new(id(1)), 1) }).await;
        committed(&opened.store).await;
        for name in [files::TABLES, files::LOG_FILES[0], files::LOG_FILES[1]] {
            std::fs::copy(dir.path().join(name), killed.path().join(name)).unwrap();
        }
        opened.close().await;
        assert_refused_unchanged(killed.path(), document);
        assert_refused_unchanged(dir.path(), document);
        std::fs::write(dir.path().join(files::REBUILD), "").unwrap();
        assert_refused_unchanged(dir.path(), document);
    }
}

#[tokio::test]
async fn an_older_store_is_upgraded_only_if_all_its_documents_can_be_read() {
    let [yjs, native] = [(); 2].map(|()| tempfile::tempdir().unwrap());
    write_store_of_kind(yjs.path(), Kind::YJS);
    assert_refused_unchanged(yjs.path(), "Yjs document \"in/d\"");
    write_store_of_kind(native.path(), Kind::DOC);
    let opened = open_without_gateways(native.path()).unwrap();
    assert!(read(&opened.store, "in/d").await.is_some());
    opened.close().await;
}

#[tokio::test]
async fn a_deleted_document_of_a_missing_kind_is_no_obstacle() {
    let dir = tempfile::tempdir().unwrap();
    let opened = Store::open(dir.path()).unwrap();
    let content = Record { kind: Kind::YJS, ..record(&mut crdt::Doc::new(id(1)), 1) };
    let delta = Arc::new(tables::without_content(&[(id(2), 1)].into_iter().collect()));
    opened.store.append(content.clone()).await;
    opened.store.append(Record { kind: Kind::DELETED, delta, ..content }).await;
    opened.close().await;
    let again = open_without_gateways(dir.path()).unwrap();
    assert_eq!(again.docs()[0].kind, Kind::DELETED);
    again.close().await;
}
