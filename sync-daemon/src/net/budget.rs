//! [`Share`]: one connection's part of a limit that all connections share.

use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};
use std::sync::{Arc, Mutex, PoisonError, Weak};
use std::task::Waker;

use futures_util::task::AtomicWaker;

/// A limit in bytes for all shares together.
#[derive(Debug)]
pub(crate) struct Pool {
    most: usize,
    held: AtomicUsize,
    /// In the order in which they began.
    growing: Mutex<Vec<Weak<Growing>>>,
}

/// A part of the pool, returned when it is dropped.
#[derive(Debug)]
pub(crate) struct Share {
    pool: &'static Pool,
    held: usize,
    growing: Option<Arc<Growing>>,
}

/// A share for something of which more is to come.
#[derive(Debug, Default)]
struct Growing {
    held: AtomicUsize,
    gives_way: AtomicBool,
    task: AtomicWaker,
}

impl Pool {
    pub(crate) const fn new(most: usize) -> Self {
        Pool { most, held: AtomicUsize::new(0), growing: Mutex::new(Vec::new()) }
    }

    /// A new, empty share.
    pub(crate) fn share(&'static self) -> Share {
        Share { pool: self, held: 0, growing: None }
    }

    /// If the pool is almost full, the share that has grown for longest has to give way.
    fn make_room(&self) {
        let almost_full = self.most - self.most / 8;
        if self.held.load(Ordering::Relaxed) <= almost_full {
            return;
        }
        let growing = self.growing.lock().unwrap_or_else(PoisonError::into_inner);
        let all: Vec<Arc<Growing>> = growing.iter().filter_map(Weak::upgrade).collect();
        let (leaving, staying): (Vec<_>, Vec<_>) =
            all.into_iter().partition(|share| share.gives_way.load(Ordering::Relaxed));
        let soon_free: usize = leaving.iter().map(|share| share.held.load(Ordering::Relaxed)).sum();
        if let Some(first) = staying.first()
            && self.held.load(Ordering::Relaxed).saturating_sub(soon_free) > almost_full
        {
            first.gives_way.store(true, Ordering::Relaxed);
            first.task.wake();
        }
    }
}

impl Share {
    #[cfg(test)]
    pub(crate) fn held(&self) -> usize {
        self.held
    }

    /// Changes the size of this share; `false` if it grows while the pool is over its limit.
    pub(crate) fn hold(&mut self, now: usize) -> bool {
        if now == self.held {
            return true;
        }
        let all = self.pool.held.fetch_add(now, Ordering::Relaxed) + now - self.held;
        self.pool.held.fetch_sub(self.held, Ordering::Relaxed);
        now < std::mem::replace(&mut self.held, now) || all <= self.pool.most
    }

    /// The same while more is to come. This share may then have to give way to others: the task is woken, and is told `false`.
    pub(crate) fn grow(&mut self, now: usize, task: &Waker) -> bool {
        let fits = self.hold(now);
        if now == 0 {
            return fits;
        }
        let growing = self.growing.get_or_insert_with(|| {
            let new = Arc::default();
            let mut all = self.pool.growing.lock().unwrap_or_else(PoisonError::into_inner);
            all.retain(|share| share.strong_count() > 0);
            all.push(Arc::downgrade(&new));
            new
        });
        growing.held.store(now, Ordering::Relaxed);
        growing.task.register(task);
        self.pool.make_room();
        fits && !growing.gives_way.load(Ordering::Relaxed)
    }

    pub(crate) fn is_growing(&self) -> bool {
        self.growing.is_some()
    }

    /// Nothing more is to come, and this share stays.
    pub(crate) fn is_whole(&mut self) {
        self.growing = None;
    }
}

impl Drop for Share {
    fn drop(&mut self) {
        self.hold(0);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn all_together_hold_only_so_much() {
        static POOL: Pool = Pool::new(10);
        let [mut a, mut b] = [POOL.share(), POOL.share()];
        assert!(a.hold(6) && b.hold(4));
        assert!(!b.hold(5)); // it is up to the caller to hold less
        assert!(a.hold(5) && b.hold(5));
        drop(a);
        assert!(b.hold(10) && !b.hold(11) && b.hold(0));
    }

    /// Ten slow uploads kept everyone else from sending long messages.
    #[test]
    fn who_has_grown_for_longest_gives_way() {
        static POOL: Pool = Pool::new(80);
        let mut all: Vec<Share> = (0..8).map(|_| POOL.share()).collect();
        let task = Waker::noop();
        assert!(all.iter_mut().all(|share| share.grow(8, task)));
        all[0].is_whole();
        assert!(all[7].grow(15, task), "71 are held, and one has to go");
        assert!(all[7].grow(17, task), "which is soon");
        assert!(!all[1].grow(8, task) && all[0].hold(8) && all[2].grow(8, task));
        all.remove(1);
        assert!(all.iter_mut().skip(1).all(|share| share.grow(share.held, task)));
    }
}
