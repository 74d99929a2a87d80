//! Replaced devices, removed members, restored daemons and expired invitations.

use std::time::Duration;

use sync_daemon::PeerConfig;
use sync_daemon_vault::Phrase;

use super::*;

impl World {
    async fn link(&self, by: &Vault, name: &str) -> Vault {
        let invitation = by.invite_device(name).await.unwrap();
        let vault = Vault::join(self.config(name), &invitation).await.unwrap();
        sync(&vault).await.unwrap();
        vault
    }

    async fn recover(&self, phrase: &Phrase, name: &str) -> Vault {
        within("the recovery", Vault::recover(self.config(name), phrase, name)).await.unwrap()
    }

    async fn back_up(&self) {
        program(&["backup", "backup.bin"])
            .in_dir(&self.server.dir)
            .to(self.server.address)
            .run()
            .await
            .success();
    }

    /// The daemon gets a new address, so devices have to be opened again.
    async fn restore(&mut self) {
        let dir = self.server.dir.path();
        program(&["restore", "backup.bin", "--data-dir", "restored"]).in_dir(dir).run().await.success();
        let config = PeerConfig { data_dir: Some(dir.join("restored")), ..daemon("d", &[]) };
        self.server.peer = Peer::start(config).await.unwrap();
    }
}

async fn leave(vault: &Vault) {
    sync(vault).await.unwrap();
    vault.shutdown().await.unwrap();
}

#[tokio::test]
async fn a_deletion_outlives_the_device_that_signed_it() {
    let world = World::start().await;
    let old = world.create().await;
    write(&old, "drop").await;
    let tablet = world.link(&old, "tablet").await;
    shows(&tablet, "drop").await;
    leave(&tablet).await;
    old.delete(&note()).await.unwrap();
    sync(&old).await.unwrap();
    let new = world.link(&old, "new").await;
    leave(&old).await;
    new.remove(old.device()).await.unwrap();
    leave(&new).await;

    let tablet = Vault::open(world.config("tablet")).await.unwrap();
    sync(&tablet).await.unwrap();
    assert_eq!(tablet.read(&note(), |_| ()).await.unwrap(), None);
}

#[tokio::test]
async fn a_deletion_makes_room_in_a_full_quota() {
    let world = World::start().await;
    let limit = quota(QuotaScope::Prefix("vaults/".into()), |it| it.documents = Some(2));
    world.server.peer.set_quotas(vec![limit]).await.unwrap();
    let ada = world.create().await;
    write(&ada, "drop").await;
    let bob = world.invite(&ada, Role::Writer, "Bob").await;
    shows(&bob, "drop").await;
    bob.transact(&id("second"), |tx| tx.put("n", 1)).await.unwrap().into_value();
    assert!(sync(&bob).await.is_err());

    ada.delete(&note()).await.unwrap();
    shows(&bob, "").await;
    until("the refusal ends", async || sync(&bob).await.is_ok()).await;
    sync(&ada).await.unwrap();
}

#[tokio::test]
async fn a_document_deleted_by_a_removed_member_is_restored() {
    let world = World::start().await;
    let ada = world.create().await;
    write(&ada, "rent").await;
    leave(&world.invite(&ada, Role::Writer, "Bob").await).await;
    let bob = Vault::open(world.offline("Bob")).await.unwrap();
    assert!(bob.delete(&note()).await.unwrap());
    bob.shutdown().await.unwrap();
    ada.remove(bob.device()).await.unwrap();
    sync(&ada).await.unwrap();

    let bob = Vault::open(world.config("Bob")).await.unwrap();
    assert!(sync(&bob).await.is_err());
    shows(&world.link(&ada, "laptop").await, "rent").await;
    sync(&ada).await.unwrap();
    assert_eq!(text(&ada).await, "rent");
}

#[tokio::test]
async fn a_recovered_device_reads_what_was_written_after_the_backup() {
    let mut world = World::start().await;
    let (lost, phrase) = Vault::create(world.config("lost"), "Ada").await.unwrap();
    sync(&lost).await.unwrap();
    world.back_up().await;
    let bob = world.invite(&lost, Role::Writer, "Bob").await;
    write(&bob, "after the backup").await;
    leave(&bob).await;
    leave(&lost).await;
    world.restore().await;

    let ada = world.recover(&phrase, "new").await;
    ada.remove(lost.device()).await.unwrap();
    // After a restart, the device no longer has the keys of the phrase.
    leave(&ada).await;
    let ada = Vault::open(world.config("new")).await.unwrap();
    let _bob = Vault::open(world.config("Bob")).await.unwrap();
    shows(&ada, "after the backup").await;
    sync(&ada).await.unwrap();
}

#[tokio::test]
async fn a_device_that_has_read_an_attachment_gives_it_to_a_restored_daemon() {
    let mut world = World::start().await;
    let ada = world.create().await;
    let bob = world.invite(&ada, Role::Writer, "Bob").await;
    world.back_up().await;
    write(&bob, "trip").await;
    let file = bob.attach(&note(), b"photo", "image/png").await.unwrap();
    leave(&bob).await;
    within("the download", ada.attachment(&note(), &file)).await.unwrap();
    leave(&ada).await;
    world.restore().await;

    let ada = Vault::open(world.config("ada")).await.unwrap();
    let eve = world.invite(&ada, Role::Reader, "Eve").await;
    assert_eq!(within("the download", eve.attachment(&note(), &file)).await.unwrap(), b"photo");
}

#[tokio::test]
async fn a_new_member_does_not_get_deleted_text() {
    const SECRET: &str = "PIN-48151623";
    let world = World::start().await;
    let ada = world.create().await;
    write(&ada, "cat").await;
    write(&ada, SECRET).await;
    let add_link_and_trash = |tx: &mut crdt::doc::Tx<'_>| {
        tx.text("body").mark(0..3, "link", SECRET, crdt::doc::Expand::None);
        tx.map("card").put("id", 1);
        let card = tx.doc().container_id("card").unwrap();
        tx.move_to_trash(&card).unwrap();
    };
    ada.transact(&note(), add_link_and_trash).await.unwrap().into_value();
    sync(&ada).await.unwrap();
    ada.transact(&note(), |tx| tx.text("body").delete(0..SECRET.len())).await.unwrap().into_value();

    let sitter = world.invite(&ada, Role::Reader, "Sitter").await;
    shows(&sitter, "cat").await;
    let has_secret = |doc: &crdt::Doc| String::from_utf8_lossy(&doc.save()).contains(SECRET);
    assert_eq!(ada.read(&note(), has_secret).await.unwrap(), Some(true));
    assert_eq!(sitter.read(&note(), has_secret).await.unwrap(), Some(false));
    assert_eq!(sitter.read(&note(), |doc| doc.trash().len()).await.unwrap(), Some(1));
}

#[tokio::test]
async fn a_typed_note_takes_at_most_three_times_its_plain_size_and_two_kilobytes() {
    let world = World::start().await;
    let ada = world.create().await;
    for _ in 0..40 {
        write(&ada, "pack").await;
        sync(&ada).await.unwrap();
    }
    let size = |doc: &crdt::Doc| doc.save().len();
    let plain = ada.read(&note(), size).await.unwrap().unwrap();
    let sealed = world.server.peer.read(&world.carriers().await[0], size).await.unwrap().unwrap();
    assert!(sealed <= 3 * plain + 2_000, "{sealed} bytes for {plain}");
}

#[tokio::test]
async fn expired_invitations_and_devices_that_have_left_are_not_listed() {
    let world = World::start().await;
    let ada = world.create().await;
    let library = world.link(&ada, "library").await;
    library.remove(library.device()).await.unwrap();
    until("the device leaves the list", async || ada.members()[0].devices.len() == 1).await;
    leave(&ada).await;

    let mut config = world.config("ada");
    config.invitation_lifetime = Duration::from_secs(1);
    let ada = Vault::open(config).await.unwrap();
    let invitation = ada.invite(Role::Writer, "Bob").await.unwrap();
    leave(&ada).await;
    let bob = Vault::join(world.config("Bob"), &invitation).await.unwrap();
    let admission = within("the expiry", bob.wait_admitted()).await;
    assert!(matches!(admission, Err(Error::Vault(VaultError::NoAccess(Access::Expired)))));
    assert_eq!(ada.members().len(), 1);
}
