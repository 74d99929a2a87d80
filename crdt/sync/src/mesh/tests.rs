use super::directory::MAX_OFFERS;
use super::*;

const DAY: Millis = 86_400_000;

fn offer(serial: u64, address: &str) -> Arc<Offer> {
    Arc::new(Offer { serial, address: address.to_owned(), prefixes: vec![String::new()], ..Offer::default() })
}

fn member() -> Mesh {
    let mut mesh = Mesh::new("own".to_owned(), Interest::everything());
    mesh.begin_offering();
    mesh.poll(0);
    mesh
}

#[test]
fn a_member_that_is_linked_already_is_not_dialed() {
    for origin in [Origin::Seed, Origin::Incoming] {
        let mut mesh = member();
        mesh.handle_offer(&offer(0, "other"));
        mesh.handle_link_up(LinkId(1), Some("other".to_owned()), origin);
        assert_eq!(mesh.poll(0), []);
        assert_eq!(mesh.next_deadline(), None);
    }
}

#[test]
fn members_that_are_gone_are_all_retried_but_seldom() {
    let mut mesh = member();
    mesh.handle_link_up(LinkId(1), None, Origin::Seed);
    for number in 0..30 {
        mesh.handle_offer(&offer(0, &number.to_string()));
    }
    let mut on_second_day = Vec::new();
    let mut now = 0;
    while now < 2 * DAY {
        let actions = mesh.poll(now);
        if actions.is_empty() {
            now = mesh.next_deadline().unwrap();
        }
        for action in actions {
            let Action::Dial { address, .. } = action else { panic!("{action:?}") };
            mesh.handle_dial_end(now, &address);
            on_second_day.extend((now > DAY).then_some(address));
        }
    }
    assert!(on_second_day.len() < 60);
    assert_eq!(SortedSet::from_iter(on_second_day).len(), 30);
}

#[test]
fn a_full_directory_drops_the_oldest_offer_and_its_member_repeats_it() {
    let mut mesh = member();
    for number in 0..MAX_OFFERS {
        mesh.handle_offer(&offer(1, &number.to_string()));
    }
    assert!(mesh.directory.get("own").is_none());
    mesh.poll(mesh.next_deadline().unwrap());
    assert!(mesh.directory.get("own").is_some());
    assert_eq!(mesh.directory.since(0).count(), MAX_OFFERS);
}

#[test]
fn a_missed_member_is_retried_although_the_rings_are_whole() {
    let mut mesh = member();
    let addresses = Vec::from_iter((0..10).map(|number| number.to_string()));
    for address in &addresses {
        mesh.handle_offer(&offer(0, address));
    }
    for (link, action) in (1..).zip(mesh.poll(0)) {
        let Action::Dial { address, .. } = action else { panic!("{action:?}") };
        mesh.handle_link_up(LinkId(link), Some(address), Origin::Learned);
    }
    let missed = addresses.into_iter().find(|address| !mesh.dials.contains(address)).unwrap();
    mesh.set_missed(0, vec![missed.clone()]);
    assert_eq!(mesh.poll(0), []);
    assert_eq!(mesh.poll(mesh.next_deadline().unwrap()), [Action::Dial { address: missed, is_retry: false }]);
}
