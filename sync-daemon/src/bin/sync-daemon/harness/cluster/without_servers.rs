//! [`Servers`] for a build without the feature `fleet`. They cannot be started, so the type has no values.

use super::Server;
use crate::features::LeftOut;

#[derive(Debug)]
pub(crate) enum Servers {}

impl Servers {
    pub(crate) fn start() -> anyhow::Result<Servers> {
        Err(LeftOut("fleet").into())
    }

    pub(super) fn flags(&self) -> [String; 2] {
        match *self {}
    }

    pub(crate) fn kill(&mut self, _: Server) -> anyhow::Result<()> {
        match *self {}
    }

    pub(crate) fn restart(&mut self, _: Server) -> anyhow::Result<()> {
        match *self {}
    }
}
