//! What devices ask and tell each other on their link.

use super::*;

#[tokio::test]
async fn a_reader_learns_that_a_linked_device_has_become_a_relay() {
    let home = start("home").await;
    let relay = start("relay").await;
    let laptop = start("laptop").await;
    pair(&home, &laptop, &reading("news/*")).await;
    // This cuts the direct link, while the laptop still takes home for its source.
    home.unpair_here_only("laptop").await.unwrap();
    pair(&laptop, &relay, &everything()).await;
    write(&relay, "notes/a", "x").await;
    arrives(&laptop, "notes/a", "x").await;

    pair(&home, &relay, &everything()).await;
    write(&home, "news/a", "x").await;
    arrives(&laptop, "news/a", "x").await;
}

#[tokio::test]
async fn a_ticket_whose_addresses_all_fail_is_redeemed_on_the_link() {
    let home = start("home").await;
    let laptop = start("laptop").await;
    pair(&home, &laptop, &writing("notes/*")).await;
    let mut ticket = home.pair(&everything()).await.unwrap();
    // Only this many addresses are tried, and none of these sockets listens.
    let sockets = [(); 16].map(|()| tokio::net::TcpSocket::new_v4().unwrap());
    for socket in &sockets {
        socket.bind("127.0.0.1:0".parse().unwrap()).unwrap();
        ticket = ticket.with_address(&socket.local_addr().unwrap().to_string()).unwrap();
    }
    laptop.join(&ticket).await.unwrap();
    write(&laptop, "photos/a", "x").await;
    arrives(&home, "photos/a", "x").await;
}
