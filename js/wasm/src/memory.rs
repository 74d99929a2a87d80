//! Chooses the allocator, and makes the memory of the module grow in large steps.
//!
//! The allocator asks for 64 KB at a time. JavaScript engines count each growth as a new buffer of the whole size, so with
//! a large memory each one starts a garbage collection.

use std::sync::atomic::{AtomicUsize, Ordering};

/// It is faster and smaller than the allocator of the standard library.
#[cfg(target_arch = "wasm32")]
#[global_allocator]
static ALLOCATOR: talc::wasm::WasmDynamicTalc = talc::wasm::new_wasm_dynamic_allocator();

const PAGE: usize = 64 << 10;
const MIN_SPARE: usize = 1 << 20;

/// The size of the memory when spare room was last added.
static PAGES: AtomicUsize = AtomicUsize::new(0);

/// If the memory has had to grow, adds an eighth to it. The allocator keeps that room for later calls.
pub(crate) fn keep_room() {
    if pages() != PAGES.load(Ordering::Relaxed) {
        let mut spare = Vec::<u8>::new();
        _ = spare.try_reserve_exact(MIN_SPARE.max(pages() * (PAGE / 8)));
        // The compiler would remove an unused allocation.
        drop(std::hint::black_box(spare));
        PAGES.store(pages(), Ordering::Relaxed);
    }
}

#[cfg(target_arch = "wasm32")]
fn pages() -> usize {
    std::arch::wasm32::memory_size::<0>()
}

#[cfg(not(target_arch = "wasm32"))]
fn pages() -> usize {
    0
}
