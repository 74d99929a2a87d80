//! The content of a simulated file. Files are mostly zeros and are copied at each power cut, so copies share their pages.

use std::ops::Range;
use std::sync::Arc;

const PAGE: usize = 4096;
static ZEROS: [u8; PAGE] = [0; PAGE];

/// Bytes that are cheap to clone. Everything beyond the end is zero.
#[derive(Clone, Debug, Default)]
pub(super) struct Bytes {
    /// `None`, or missing at the end, for a page of zeros.
    pages: Vec<Option<Arc<[u8; PAGE]>>>,
    len: usize,
}

/// For each page that a range touches: its number, the part of the page, and the same part counted from the start of the range.
fn parts(range: Range<usize>) -> impl Iterator<Item = (usize, Range<usize>, Range<usize>)> {
    (range.start / PAGE..range.end.div_ceil(PAGE)).map(move |page| {
        let (from, to) = (range.start.max(page * PAGE), range.end.min((page + 1) * PAGE));
        (page, from - page * PAGE..to - page * PAGE, from - range.start..to - range.start)
    })
}

impl Bytes {
    pub(super) fn len(&self) -> usize {
        self.len
    }

    /// Shortens it, or extends it with zeros.
    pub(super) fn resize(&mut self, len: usize) {
        if len < self.len {
            self.pages.truncate(len.div_ceil(PAGE));
            self.write(len, &ZEROS[..len.next_multiple_of(PAGE) - len]);
        }
        self.len = len;
    }

    pub(super) fn read(&self, at: usize, out: &mut [u8]) {
        for (page, within, part) in parts(at..at + out.len()) {
            let page = self.pages.get(page).and_then(Option::as_deref).unwrap_or(&ZEROS);
            out[part].copy_from_slice(&page[within]);
        }
    }

    /// Writes bytes, and extends it if they go beyond its end.
    pub(super) fn write(&mut self, at: usize, data: &[u8]) {
        self.len = self.len.max(at + data.len());
        for (page, within, part) in parts(at..at + data.len()) {
            let data = &data[part];
            if self.pages.get(page).is_none_or(Option::is_none) && *data == ZEROS[..data.len()] {
                continue;
            }
            self.pages.resize(self.pages.len().max(page + 1), None);
            let page = self.pages[page].get_or_insert_with(|| Arc::new(ZEROS));
            Arc::make_mut(page)[within].copy_from_slice(data);
        }
    }
}

#[test]
fn it_behaves_like_a_vector_and_leaves_its_clones_alone() {
    let mut rng = fastrand::Rng::with_seed(1);
    let mut all = vec![(Bytes::default(), Vec::new())];
    for _ in 0..300 {
        let (mut bytes, mut plain) = all[rng.usize(..all.len())].clone();
        let (at, data) = (rng.usize(..3 * PAGE), vec![rng.u8(0..3); rng.usize(..2 * PAGE)]);
        if rng.bool() {
            bytes.resize(at);
            plain.resize(at, 0);
        } else {
            bytes.write(at, &data);
            plain.resize(plain.len().max(at + data.len()), 0);
            plain[at..at + data.len()].copy_from_slice(&data);
        }
        all.push((bytes, plain));
    }
    for (bytes, plain) in all {
        let mut read = vec![9; bytes.len()];
        bytes.read(0, &mut read);
        assert_eq!(read, plain);
    }
}
