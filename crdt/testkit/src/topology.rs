//! Network topologies.

use std::collections::BTreeSet;
use std::str::FromStr;

use crdt_core::messages;

use crate::rng::Rng;

/// How the nodes of a simulated network are linked.
///
/// ```
/// use crdt::testkit::sim::Topology;
/// assert_eq!(Topology::Ring.edges(5, 0).len(), 5);
/// assert_eq!("scale-free".parse::<Topology>().unwrap(), Topology::ScaleFree);
/// ```
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Topology {
    /// Each node is linked to the next.
    Line,
    /// A line whose ends are linked.
    Ring,
    /// Every node is linked to the first.
    Star,
    /// A binary tree.
    Tree,
    /// Every node is linked to every other.
    Mesh,
    /// A roughly square grid, in which each node is linked to its horizontal and vertical neighbours.
    Grid,
    /// A ring plus about as many random links, which gives about four links per node.
    Random,
    /// A random graph with four links per node: the union of two random rings.
    Regular4,
    /// A random graph with six links per node: the union of three random rings.
    Regular6,
    /// Preferential attachment with two links for each newcomer (Barabási and Albert 1999).
    ScaleFree,
}

/// The error for an unknown topology name.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct BadTopology;

messages! { BadTopology {
    BadTopology => "unknown topology; expected line, ring, star, tree, mesh, grid, random, regular-4, regular-6 or scale-free",
} }

impl Topology {
    /// All topologies.
    pub const ALL: [Topology; 10] = [
        Self::Line,
        Self::Ring,
        Self::Star,
        Self::Tree,
        Self::Mesh,
        Self::Grid,
        Self::Random,
        Self::Regular4,
        Self::Regular6,
        Self::ScaleFree,
    ];

    /// Returns the name used on the command line.
    pub fn name(self) -> &'static str {
        match self {
            Self::Line => "line",
            Self::Ring => "ring",
            Self::Star => "star",
            Self::Tree => "tree",
            Self::Mesh => "mesh",
            Self::Grid => "grid",
            Self::Random => "random",
            Self::Regular4 => "regular-4",
            Self::Regular6 => "regular-6",
            Self::ScaleFree => "scale-free",
        }
    }

    /// Returns the links between `n` nodes. The graph is connected, has no duplicate links, and depends only
    /// on the arguments.
    pub fn edges(self, n: usize, seed: u64) -> Vec<(usize, usize)> {
        let mut rng = Rng::new(seed);
        let ring = (1..n).map(|i| (i - 1, i)).chain((n > 2).then_some((0, n - 1)));
        match self {
            Self::Line => (1..n).map(|i| (i - 1, i)).collect(),
            Self::Ring => ring.collect(),
            Self::Star => (1..n).map(|i| (0, i)).collect(),
            Self::Tree => (1..n).map(|i| ((i - 1) / 2, i)).collect(),
            Self::Mesh => (0..n).flat_map(|a| (a + 1..n).map(move |b| (a, b))).collect(),
            Self::Random => {
                let mut edges: BTreeSet<_> = ring.collect();
                for _ in 0..n {
                    let (a, b) = (rng.below(n), rng.below(n));
                    if a != b {
                        edges.insert((a.min(b), a.max(b)));
                    }
                }
                edges.into_iter().collect()
            }
            Self::Grid => grid(n),
            Self::Regular4 => rings(n, 2, &mut rng),
            Self::Regular6 => rings(n, 3, &mut rng),
            Self::ScaleFree => scale_free(n, &mut rng),
        }
    }
}

/// Returns the links of a grid with `isqrt(n)` columns. The last row may be short.
fn grid(n: usize) -> Vec<(usize, usize)> {
    let columns = n.isqrt().max(1);
    let beside = (1..n).filter(|i| i % columns > 0).map(|i| (i - 1, i));
    beside.chain((columns..n).map(|i| (i - columns, i))).collect()
}

/// Returns the union of `count` random rings. Each ring gives every node two links, except where rings share a link.
fn rings(n: usize, count: usize, rng: &mut Rng) -> Vec<(usize, usize)> {
    let mut edges = BTreeSet::new();
    for _ in 0..count {
        let order = rng.sample(n, n);
        for (a, b) in order.iter().zip(order.iter().cycle().skip(1)).filter(|(a, b)| a != b) {
            edges.insert((*a.min(b), *a.max(b)));
        }
    }
    edges.into_iter().collect()
}

/// Each new node links to the ends of randomly chosen links, which selects nodes in proportion to their degree.
fn scale_free(n: usize, rng: &mut Rng) -> Vec<(usize, usize)> {
    let mut ends = vec![0];
    let mut edges = Vec::new();
    for new in 1..n {
        let chosen: BTreeSet<usize> =
            (0..2).filter_map(|_| ends.get(rng.below(ends.len())).copied()).collect();
        for old in chosen {
            edges.push((old, new));
            ends.extend([old, new]);
        }
    }
    edges
}

impl FromStr for Topology {
    type Err = BadTopology;

    fn from_str(s: &str) -> Result<Self, BadTopology> {
        Self::ALL.into_iter().find(|t| t.name() == s).ok_or(BadTopology)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_topology_is_connected_and_has_no_duplicate_links() {
        for topology in Topology::ALL {
            for n in [1, 2, 3, 17, 60] {
                let edges = topology.edges(n, 7);
                let mut component_of = Vec::from_iter(0..n);
                for &(a, b) in &edges {
                    assert_ne!(a, b);
                    let (kept, joined) = (component_of[a], component_of[b]);
                    component_of.iter_mut().filter(|it| **it == joined).for_each(|it| *it = kept);
                }
                assert!(component_of.iter().all(|it| *it == component_of[0]), "{topology:?} {n}");
                assert_eq!(edges.iter().collect::<BTreeSet<_>>().len(), edges.len());
            }
        }
    }
}
