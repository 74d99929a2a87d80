//! Sets, which differ in how they resolve a concurrent insertion and removal.
//!
//! | Behaviour | Type |
//! |---|---|
//! | An insertion wins over a concurrent removal. This is the usual choice. | [`AwSet`] |
//! | A removal wins over a concurrent insertion, as for access rights or moderation. | [`RwSet`] |
//! | The edit with the later timestamp wins. | [`LwwSet`] |
//! | Elements cannot be removed. | [`GSet`] |
//! | A removed element can never be inserted again, as for ids or tokens. | [`TwoPhaseSet`] |

mod aw;
mod grow;
mod lww;
mod rw;
mod two_phase;

pub use aw::AwSet;
pub use grow::GSet;
pub use lww::LwwSet;
pub use rw::RwSet;
pub use two_phase::TwoPhaseSet;
