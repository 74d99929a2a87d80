//! Registers, which hold one value. Of concurrent writes, [`LwwRegister`] keeps the latest, [`MvRegister`]
//! all, [`MaxRegister`] the greatest and [`MinRegister`] the least.

mod extreme;
mod lww;
mod max;
mod min;
mod mv;

pub use lww::LwwRegister;
pub use max::MaxRegister;
pub use min::MinRegister;
pub use mv::{MvRegister, MvRegisterIter};
