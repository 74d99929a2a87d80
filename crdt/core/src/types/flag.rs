//! Boolean flags. In a conflict, enabling wins in an [`EwFlag`], and disabling wins in a [`DwFlag`].

mod dw;
mod ew;

pub use dw::DwFlag;
pub use ew::EwFlag;
