//! What open and dropped handles cost.

use std::time::Duration;

use super::*;

#[tokio::test]
async fn a_document_leaves_memory_after_its_last_handle() {
    let dir = tempfile::tempdir().unwrap();
    let mut config = config(None, Some(dir.path()));
    config.cache_bytes = 1;
    let (client, kept) = open(config).await;
    let in_memory = async || {
        let counts = client.lanes().with_each(|driver| {
            driver.node.versions().filter(|(doc, ..)| driver.node.is_in_use(doc)).count()
        });
        counts.await.unwrap().iter().sum::<usize>()
    };
    let mut boards = Vec::new();
    for number in 0..100 {
        let board = client.open(&id(&format!("boards/{number}")), options()).await.unwrap();
        type_into_body(&board, "tent");
        boards.push(board);
    }
    type_into_body(&kept, "kept");
    client.suspend().await.unwrap();
    assert_eq!(in_memory().await, 101);
    boards.clear();

    // A lane looks for documents to evict when it needs room.
    let mut others = 0..;
    let have_left = async || {
        let other = id(&format!("others/{}", others.next().unwrap()));
        client.transact(&other, |tx| tx.put("x", 1)).await.unwrap().into_value();
        in_memory().await < 30
    };
    until("the documents leave", have_left).await;
    assert!(kept.can_undo());
    assert_eq!(client.open(&id("boards/7"), options()).await.unwrap().get().unwrap().body, "tent");
}

#[tokio::test]
async fn a_handle_that_is_opened_again_at_once_keeps_its_undo() {
    let (client, board) = offline().await;
    drop(board);
    let board = client.open(&note(), options()).await.unwrap();
    for _ in 0..10 {
        board.edit(|_, _| ()).await.unwrap();
    }
    type_into_body(&board, "tent");
    assert!(board.can_undo());
}

/// Prints the processor time of a keystroke, with all that the client does for it, for several numbers of open handles.
#[tokio::test]
#[ignore = "a measurement for Linux"]
async fn by_hand_cost_of_a_keystroke() {
    let thread_time = || {
        let text = std::fs::read_to_string("/proc/thread-self/schedstat").unwrap();
        text.split(' ').next().unwrap().parse::<f64>().unwrap()
    };
    let dir = tempfile::tempdir().unwrap();
    let (client, board) = open(config(None, Some(dir.path()))).await;
    let (mut others, mut costs) = (Vec::new(), Vec::new());
    for count in [0, 1_000] {
        for number in 0..count {
            others.push(client.open(&id(&format!("boards/{number}")), options()).await.unwrap());
        }
        tokio::time::sleep(Duration::from_secs(2)).await;
        let start = thread_time();
        for _ in 0..200 {
            type_into_body(&board, "x");
            tokio::time::sleep(Duration::from_millis(20)).await;
        }
        costs.push((thread_time() - start) / 200_000.0);
    }
    println!(
        "{:.0} µs alone, {:.0} µs with 1,000 handles: {:.2} times",
        costs[0],
        costs[1],
        costs[1] / costs[0]
    );
}
