use super::*;

const DAY: Millis = 86_400_000;

fn offer(serial: u64, address: &str) -> Offer {
    Offer { serial, address: address.to_owned(), prefixes: vec![String::new()], ..Offer::default() }
}

fn member() -> Mesh {
    let mut mesh = Mesh::new("own".to_owned(), Interest::everything());
    mesh.set_accepted(true);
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
fn a_member_that_offers_itself_anew_is_dialed_at_once() {
    let mut mesh = member();
    let dial = [Action::Dial { address: "other".to_owned(), is_retry: false }];
    mesh.handle_offer(&offer(0, "other"));
    assert_eq!(mesh.poll(0), dial);
    mesh.handle_dial_end(0, "other");
    mesh.handle_offer(&offer(0, "other"));
    assert_eq!(mesh.poll(0), []);
    assert!(mesh.has_skipped("other"));

    mesh.handle_offer(&offer(1, "other"));
    assert_eq!(mesh.poll(0), dial);
}

#[test]
fn a_link_for_a_sought_document_lasts_only_while_it_is_sought() {
    let interest = Interest { prefixes: vec!["new/".to_owned()], names: Vec::new() };
    let mut mesh = Mesh::new("own".to_owned(), interest);
    mesh.handle_offer(&Offer { prefixes: vec!["old/".to_owned()], ..offer(0, "archive") });
    assert_eq!(mesh.poll(0), []);

    mesh.set_sought(vec!["old/a".to_owned()]);
    assert_eq!(mesh.poll(0), [Action::Dial { address: "archive".to_owned(), is_retry: false }]);
    assert!(mesh.is_dialing());
    mesh.handle_link_up(LinkId(1), Some("archive".to_owned()), Origin::Learned);
    assert_eq!(mesh.poll(0), []);
    assert!(!mesh.is_dialing());

    mesh.set_sought(Vec::new());
    assert_eq!(mesh.poll(0), [Action::Close(LinkId(1))]);
}
