//! A backend lists the trash, restores from it and empties it.

use crdt::{Replicated, VersionVector};

use super::*;

#[tokio::test(flavor = "multi_thread")]
async fn the_trash_is_listed_restored_from_and_emptied_by_age() {
    let server = Server::start().await;
    let put = async |content: &Value| server.send("PUT a?declared=true", &[JSON], content.to_string()).await;
    let trash = async || server.get("a?trash=true").await.json()["trash"].clone();
    let board = json!({"cards": [{"id": 1, "title": "milk"}]});
    put(&board).await;
    put(&json!({"cards": []})).await;
    assert_eq!(trash().await[0]["value"], board["cards"][0]);
    put(&json!({"cards": [{"id": 1}]})).await;
    assert_eq!(server.get("a").await.json(), board);

    put(&json!({"cards": []})).await;
    for (age, left) in [(3600, 1), (0, 0)] {
        assert_eq!(server.send(&format!("PATCH a?empty_trash={age}"), &[MERGE], "{}").await.status, 200);
        assert_eq!(trash().await.as_array().unwrap().len(), left);
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_wrong_parameter_is_refused() {
    let server = Server::start().await;
    server.send("PUT a", &[JSON], r#"{"n":1}"#).await;
    for line in [
        "PUT a?declared=yes",
        "PATCH a?empty_trash=-1",
        "PATCH a?empty_trash=0&base=00",
        "GET a?trash=true&path=/n",
    ] {
        let reply = server.send(line, &[JSON, "accept: application/json"], "{}").await;
        assert_eq!(reply.summary(), "400 invalid_parameter", "{line}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn two_users_send_the_same_declaration() {
    let server = Server::with_keys(PeerOptions::default()).await;
    for (id, user, status) in [(1, "ada", 201), (2, "bob", 200)] {
        let mut doc = Doc::new(ReplicaId::from_u128(id));
        doc.transact(1, |tx| tx.put_value_with("/name", &user, &Shape::new().declared())).unwrap();
        let update = doc.delta_since(&VersionVector::new()).to_bytes();
        assert_eq!(server.send("POST a", &[BINARY, &bearer(&writer(user))], update).await.status, status);
    }
}
