//! What every store must do. Each case is written once, and runs on the embedded store and on PostgreSQL.

pub(crate) mod decisions;
pub(crate) mod documents;
pub(crate) mod feed;
mod listing;
pub(crate) mod records;
pub(crate) mod store;

/// Makes the tests `embedded::CASE` and `postgres::CASE` of each case.
macro_rules! on_both_stores {
    ($($module:ident::$case:ident,)*) => {
        mod embedded {
            $(#[tokio::test(flavor = "multi_thread")]
            async fn $case() {
                super::$module::$case(super::store::Store::embedded()).await;
            })*
        }

        mod postgres {
            $(#[tokio::test(flavor = "multi_thread")]
            async fn $case() {
                let Some(store) = super::store::Store::postgres() else { return };
                super::$module::$case(store).await;
            })*
        }
    };
}

on_both_stores! {
    documents::every_kind_survives_restarts_and_eviction,
    documents::large_and_many_writer_documents_survive_a_restart,
    documents::a_deletion_is_final,
    documents::a_failed_edit_leaves_nothing,
    documents::authors_survive_a_restart,
    listing::awkward_names_are_kept_apart_and_in_order,
    listing::pages_have_every_readable_name_once,
    feed::the_feed_has_each_document_at_its_latest_change,
    feed::cursors_page_wait_and_belong_to_one_store,
    feed::an_app_is_named_for_its_edits_and_its_deletion,
    records::versions_survive_a_restart_and_end_with_their_document,
    records::idempotency_keys_survive_a_restart,
    decisions::a_lease_has_one_holder_and_its_number_only_grows,
    decisions::of_concurrent_conditional_writes_one_succeeds,
}
