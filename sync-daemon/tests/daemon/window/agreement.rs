//! What a Rust app shares with the npm package: presence, references to attachments, and the creation of a document.

use super::*;

async fn until_peers(board: &Handle<Board>, expected: &[serde_json::Value]) {
    let mut changes = board.watch_peers();
    while !board.peers::<serde_json::Value>().values().eq(expected) {
        within("the peers", changes.changed()).await.unwrap();
    }
}

#[tokio::test]
async fn presence_has_the_form_of_the_npm_package() {
    let (hub, _dir) = hub().await;
    let ((laptop, here), (browser, _there)) =
        (open(config(Some(url(&hub)), None)).await, open(config(Some(url(&hub)), None)).await);
    here.set_presence(&json!({"tabs": {"open": {}}})).unwrap();
    let sent = json!({"tabs": {laptop.id().to_string(): {"tabs": {"open": {}}}}}).to_string().into_bytes();
    until("the value", async || browser.presence(&note()).await.unwrap() == [(laptop.id(), sent.clone())])
        .await;

    let tabs = json!({"tabs": {"1": {"name": "Bo"}, "2": {"name": "Cy"}, "3": 7, laptop.id().to_string(): {"name": "forged"}}});
    let values = [
        (tabs.to_string(), vec![json!({"name": "Bo"}), json!({"name": "Cy"})]),
        ("not JSON".to_owned(), Vec::new()),
        (json!({"name": "Di"}).to_string(), vec![json!({"name": "Di"})]),
    ];
    for (value, expected) in values {
        browser.set_presence(&note(), Some(value.into_bytes())).await.unwrap();
        until_peers(&here, &expected).await;
    }
    for unfit in [json!("Ada"), json!({"name": "x".repeat(16 << 10)})] {
        assert!(matches!(here.set_presence(&unfit), Err(HandleError::Presence(_))));
    }
    drop(here);
    until("its end", async || browser.presence(&note()).await.unwrap().len() == 1).await;
}

#[tokio::test]
async fn presence_follows_a_reused_name() {
    let (hub, _dir) = hub().await;
    let ((laptop, here), (phone, there)) =
        (open(config(Some(url(&hub)), None)).await, open(config(Some(url(&hub)), None)).await);
    here.set_presence(&json!({"name": "laptop"})).unwrap();
    phone.set_presence(&note(), Some(br#"{"name":"phone"}"#.into())).await.unwrap();
    for generation in 1..=2 {
        set_title(&here, &generation.to_string());
        until("the title", async || there.get().unwrap().title == generation.to_string()).await;
        laptop.delete(&note()).await.unwrap();
        laptop.reuse_name(&note()).await.unwrap();
        for (client, board, other) in [(&laptop, &here, "phone"), (&phone, &there, "laptop")] {
            within("the reuse", board.watch_status().wait_for(|it| it.generation() == generation))
                .await
                .unwrap();
            until("both", async || client.presence(&note()).await.unwrap().len() == 2).await;
            until_peers(board, &[json!({"name": other})]).await;
        }
    }
}

#[tokio::test]
async fn a_reference_has_the_form_of_the_npm_package_and_is_written_whole() {
    let ((laptop, here), (phone, there)) = (offline().await, offline().await);
    let set_photo = |board: &Handle<Board>, photo: &AttachmentRef| {
        board.now().update(|board| Ok(board.photo.replace(photo.clone()))).unwrap();
    };
    let first = here.attach(b"first", "text/plain").await.unwrap();
    set_photo(&here, &first);
    let stored = here.get_at::<serde_json::Value>("/photo").unwrap().unwrap();
    assert_eq!(stored, json!({"hash": first.hash.to_string(), "size": 5, "type": "text/plain"}));
    deliver(&laptop, &phone).await;

    // Each changes other fields, so a merge of fields would give a file that does not exist.
    let of_browser =
        json!({"hash": "a".repeat(64), "size": 5, "type": "text/plain", "copy": "0123456789abcdef"});
    let photos =
        [here.attach(b"second", "image/png").await.unwrap(), serde_json::from_value(of_browser).unwrap()];
    set_photo(&here, &photos[0]);
    set_photo(&there, &photos[1]);
    deliver(&phone, &laptop).await;
    assert!(photos.contains(here.get().unwrap().photo.as_ref().unwrap()));
}

#[tokio::test]
async fn created_content_wins_over_the_default_of_another_device() {
    for round in 0..10 {
        let content = Board {
            title: format!("Trip {round}"),
            body: format!("Bring {round} tents."),
            todo: vec![card("a", "Tickets")],
            ..Board::default()
        };
        let (laptop, (phone, there)) = (Client::start(config(None, None)).await.unwrap(), offline().await);
        let here = laptop.create(&note(), content.clone(), options()).await.unwrap();
        deliver(&laptop, &phone).await;
        deliver(&phone, &laptop).await;
        assert_eq!((&*here.get().unwrap(), &*there.get().unwrap()), (&content, &content));
        assert!(!here.can_undo());
        assert!(matches!(phone.create(&note(), Board::default(), options()).await, Err(HandleError::Exists)));
    }
}

#[tokio::test]
async fn a_document_is_created_even_with_its_initial_content() {
    let client = Client::start(config(None, None)).await.unwrap();
    let board = client.create(&note(), Board::default(), options()).await.unwrap();
    assert!(board.status().is_unsent());
    assert_eq!(board.now().read(|doc| doc.value().to_json().unwrap()).unwrap(), json!(Board::default()));
}

/// A handle that was opened before its predecessor had been released did not know of that one's presence.
#[tokio::test]
async fn presence_ends_with_the_last_handle_after_a_quick_reopening() {
    let (client, board) = offline().await;
    board.set_presence(&json!({"name": "Ada"})).unwrap();
    // On this runtime, the release cannot run before the opening has begun.
    drop(board);
    drop(client.open(&note(), options()).await.unwrap());
    until("its end", async || client.presence(&note()).await.unwrap().is_empty()).await;
}
