//! Counts what some work allocates, and compares the counts for a small and a large input.

/// What some work allocated on its thread. A reallocation counts as an allocation of the new size.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Cost {
    pub(crate) allocations: u64,
    /// The total size of the allocations.
    pub(crate) bytes: u64,
    /// The bytes allocated minus the bytes freed.
    pub(crate) retained: i64,
}

/// Runs `work`, and returns its result and its cost.
pub(crate) fn measure<T>(work: impl FnOnce() -> T) -> (T, Cost) {
    let mut result = None;
    let counts = allocation_counter::measure(|| result = Some(work()));
    let cost =
        Cost { allocations: counts.count_total, bytes: counts.bytes_total, retained: counts.bytes_current };
    (result.unwrap(), cost)
}

/// The cost of `work`.
pub(crate) fn cost(work: impl FnOnce()) -> Cost {
    measure(work).1
}

/// The number of steps that [`assert_flat`] measures at each size.
pub(crate) const STEPS: usize = 21;

/// Asserts that one step allocates at most twice as often, and twice as many bytes, in `setup(10 * n)` as in
/// `setup(n)`. `step` gets the numbers below [`STEPS`]. The median counts, so that a step may occasionally
/// grow a vector or build an index.
#[track_caller]
pub(crate) fn assert_flat<S>(what: &str, n: usize, setup: impl Fn(usize) -> S, step: impl Fn(&mut S, usize)) {
    let [small, large] = [n, 10 * n].map(|size| {
        let mut state = setup(size);
        let costs: [Cost; STEPS] = std::array::from_fn(|i| cost(|| step(&mut state, i)));
        [costs.map(|cost| cost.allocations), costs.map(|cost| cost.bytes)]
            .map(|mut counts| *counts.select_nth_unstable(STEPS / 2).1)
    });
    for (unit, small, large) in [("allocations", small[0], large[0]), ("bytes", small[1], large[1])] {
        assert!(large <= 2 * small, "{what}: {small} {unit} at size {n}, but {large} at size {}", 10 * n);
    }
}

/// Asserts that `work` allocates at most twenty times as often, and twenty times as many bytes, for the size `10 * n`
/// as for `n`. That leaves room for a logarithm and for the steps in which vectors grow.
#[track_caller]
pub(crate) fn assert_linear<S>(
    what: &str,
    n: usize,
    setup: impl Fn(usize) -> S,
    work: impl Fn(&mut S, usize),
) {
    let [small, large] = [n, 10 * n].map(|size| {
        let mut state = setup(size);
        cost(|| work(&mut state, size))
    });
    for (unit, small, large) in
        [("allocations", small.allocations, large.allocations), ("bytes", small.bytes, large.bytes)]
    {
        assert!(large <= 20 * small, "{what}: {small} {unit} at size {n}, but {large} at size {}", 10 * n);
    }
}

#[test]
#[should_panic(expected = "square: 100 bytes at size 10, but 10000 at size 100")]
fn quadratic_work_is_detected() {
    assert_linear("square", 10, |_| Vec::new(), |bytes, n| *bytes = vec![0_u8; n * n]);
}

#[test]
#[should_panic(expected = "copy: 100 bytes at size 100, but 1000 at size 1000")]
fn a_step_that_copies_its_input_is_detected() {
    assert_flat("copy", 100, |n| vec![0_u8; n], |bytes, _| *bytes = bytes.to_vec());
}

#[test]
fn freed_memory_is_counted_but_not_retained() {
    let (_kept, cost) = measure(|| std::hint::black_box(vec![0_u8; 100])[..10].to_vec());
    assert_eq!((cost.allocations, cost.bytes, cost.retained), (2, 110, 10));
}
