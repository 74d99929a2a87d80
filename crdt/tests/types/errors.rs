//! What errors say: what is wrong, and what became of the state.

use crdt::causal::ReceiveError;
use crdt::codec::DecodeError;
use crdt::counter::BoundedCounter;
use crdt::doc::{HistoryError, RichTextError};
use crdt::lease::LeaseError;
use crdt::replica::Replica;
use crdt::sync::{DocId, Kind, OpenError};
use crdt::{ApplyError, Hlc, ReplicaId};

#[test]
fn every_error_says_what_became_of_the_state() {
    let mut stock: Replica<BoundedCounter> = Replica::new(ReplicaId::from_u128(1));
    let decode = [
        DecodeError::UnexpectedEnd { at: 1 },
        DecodeError::Invalid { at: 1, what: "a name" },
        DecodeError::Limit { at: 1, what: "names" },
        DecodeError::Trailing { left: 1 },
        DecodeError::Checksum,
        DecodeError::Version { found: 9, known: 2 },
        DecodeError::Unreleased { found: 1 },
    ];
    let apply = [
        ApplyError::Missing,
        ApplyError::Invalid(DecodeError::Checksum),
        ApplyError::Refused("why"),
        ApplyError::Behind,
        ApplyError::Late,
        ApplyError::Early([(ReplicaId::MIN, Hlc::new(5, 0)), (ReplicaId::from_u128(1), Hlc::ZERO)].into()),
        ApplyError::Engine("it panicked".into()),
    ];
    let text = [RichTextError::Shape, RichTextError::Embed, RichTextError::Type, RichTextError::PastEnd];
    let history =
        [HistoryError::NotKept, HistoryError::TooCoarse, HistoryError::NeverWas, HistoryError::NotBefore];
    let lease = [LeaseError::Out, LeaseError::Unknown, LeaseError::Gap].map(|why| why(ReplicaId::MIN));
    let kind = Kind(9);
    let open = [
        OpenError::UnknownKind(kind),
        OpenError::OtherKind(kind),
        OpenError::TooMany,
        OpenError::Parked,
        OpenError::Lost,
    ];
    let said: Vec<String> = decode
        .iter()
        .map(ToString::to_string)
        .chain(apply.iter().map(ToString::to_string))
        .chain(text.iter().map(ToString::to_string))
        .chain(history.iter().map(ToString::to_string))
        .chain(lease.iter().map(ToString::to_string))
        .chain(open.iter().map(ToString::to_string))
        .chain([ReceiveError::Full(3), ReceiveError::Invalid].iter().map(ToString::to_string))
        .chain([stock.update(0, |stock, cx| stock.take(1, cx)).unwrap_err().to_string()])
        .collect();
    assert_eq!(said.len(), 33);
    for said in said {
        let state = ["unchanged", "as it was", "nothing was", "not taken", "none was made"];
        assert_eq!(state.iter().filter(|state| said.contains(*state)).count(), 1, "{said}");
        assert!(said.len() < 160 || said.contains("copy the"), "{said}");
    }
}

/// Nobody would think that reading a name changes anything.
#[test]
fn errors_of_names_say_what_is_wanted() {
    let long = "x".repeat(641);
    let docs = ["", "a\nb", &long].map(|name| name.parse::<DocId>().unwrap_err().to_string());
    assert_eq!(docs[2], "a document name has 641 bytes; the limit is 640");
    let ids = ["beef", "g", "0000-00000000000000000000000000000a-"];
    let ids = ids.map(|id| id.parse::<ReplicaId>().unwrap_err().to_string());
    assert!(ids.iter().all(|said| said.contains("-00000000002a")), "{ids:?}");
    assert!(docs.iter().chain(&ids).all(|said| !said.contains("nothing was") && said.len() < 160));
}
