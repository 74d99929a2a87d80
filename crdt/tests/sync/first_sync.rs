//! The law of a first sync: a new site gets every document while one of its links works, whenever the others fail.
//!
//! A site ignores many announcements of the hubs that stand by, so those hubs must repeat them.

use crate::net::Net;
use crate::support::Dice;

/// What the site has ignored comes again with a later search, and those are 30 seconds apart.
const ENDS_WITHIN_SECONDS: u64 = 300;

fn run(seed: u64) {
    let mut dice = Dice(seed);
    // Ids decide which end of a link starts a search, so the site has any of them.
    let nodes = 3 + dice.below(2);
    let site = dice.below(nodes);
    let hubs = Vec::from_iter((0..nodes).filter(|node| *node != site));
    let edges = Vec::from_iter(hubs.windows(2).map(|pair| (pair[0], pair[1])));
    let mut net = Net::daemons(nodes, &edges);
    let names = Vec::from_iter((0..1_500 + dice.below(2_500)).map(|number| format!("readings/{number}")));
    let authors = 1 + dice.below(hubs.len());
    for name in &names {
        net.edit(hubs[dice.below(authors)], name, b"1");
    }
    net.run(10_000);

    // On these lines, the backlog takes about as long as the time between two digests.
    let mut wires =
        Vec::from_iter(hubs.iter().map(|hub| net.connect(site, *hub, 500 + dice.below(3_000) as u64)));
    while wires.len() > 1 {
        net.run(dice.below(20_000) as u64);
        let failing = wires.swap_remove(dice.below(wires.len()));
        // A line can be dead for a while before its ends notice.
        net.silence(failing, 0);
        net.silence(failing, 1);
        net.run(dice.below(45_000) as u64);
        net.cut(failing);
    }

    let lacking = |net: &Net| names.iter().filter(|name| net.version(site, name).is_empty()).count();
    let deadline = net.now + ENDS_WITHIN_SECONDS * 1_000;
    while lacking(&net) > 0 && net.now < deadline {
        net.run(10_000);
    }
    assert_eq!(lacking(&net), 0, "FIRST_SEED={seed} SEEDS=1 repeats this");
}

#[test]
fn a_new_site_gets_every_document_whenever_its_other_links_fail() {
    let number = |name, default| std::env::var(name).map_or(default, |value| value.parse().unwrap());
    let first: u64 = number("FIRST_SEED", 0);
    for seed in first..first + number("SEEDS", 16) {
        run(seed);
    }
}
