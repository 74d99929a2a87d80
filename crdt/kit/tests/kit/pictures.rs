//! The geometry and the contents of the pictures.

use crdt::testkit::Schedule;
use crdt_kit::subjects;
use proptest::prelude::*;

/// The left, top, right and bottom of a shape.
type Bounds = [f64; 4];

fn attribute(element: &str, name: &str) -> f64 {
    let value = element.split(&format!(" {name}=\"")).nth(1).unwrap();
    value[..value.find('"').unwrap()].parse().unwrap()
}

fn labels(svg: &str) -> Vec<Bounds> {
    let label = |element: &str| {
        let text = &element[element.find('>').unwrap() + 1..element.find("</text>").unwrap()];
        let escapes: usize = text.split('&').skip(1).map(|rest| rest.find(';').unwrap() + 1).sum();
        let (x, y) = (attribute(element, "x"), attribute(element, "y"));
        [x, y - 11.0, x + 7.3 * (text.chars().count() - escapes) as f64, y + 3.0]
    };
    // The symbols of faults sit on the replicas' lines on purpose.
    svg.split("<text").skip(1).filter(|element| !element.contains("fault sign")).map(label).collect()
}

fn lines(svg: &str) -> Vec<Bounds> {
    let line = |element: &str| {
        let [x1, y1, x2, y2] = ["x1", "y1", "x2", "y2"].map(|name| attribute(element, name));
        [x1.min(x2) - 1.0, y1.min(y2) - 1.0, x1.max(x2) + 1.0, y1.max(y2) + 1.0]
    };
    svg.split("<line").skip(1).map(line).collect()
}

fn overlap(a: &Bounds, b: &Bounds) -> bool {
    a[0] < b[2] && b[0] < a[2] && a[1] < b[3] && b[1] < a[3]
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(64))]

    #[test]
    fn no_line_or_label_crosses_a_label(bytes in prop::collection::vec(any::<u8>(), 8..400), internals: bool) {
        let set = subjects().into_iter().find(|subject| subject.name() == "aw-set").unwrap();
        let story = set.draw(Schedule::from_bytes(&bytes));
        let svg = if internals { story.with_internals() } else { story }.svg();
        let (labels, lines) = (labels(&svg), lines(&svg));
        for (index, label) in labels.iter().enumerate() {
            let crossing = lines.iter().chain(&labels[..index]).find(|other| overlap(label, other));
            prop_assert!(crossing.is_none(), "{crossing:?} crosses {label:?}");
        }
    }
}

#[test]
fn internal_states_are_drawn_on_request() {
    let wrong = subjects().into_iter().find(|subject| subject.name() == "context-not-merged").unwrap();
    let failure = wrong.run_while(1, &mut |_| true).failure.unwrap();
    assert!(!failure.to_string().contains("Dotted") && !failure.svg().contains("Dotted"));
    assert!(failure.html("set").contains("Dotted"));
    let failure = failure.with_internals();
    assert!(failure.to_string().contains("≡ Dotted { live: ") && failure.svg().contains("Dotted { live: "));
}
