//! The steps that replace a replica: restarts, restores from backups, and clones.

use super::laws::hex;
use super::{Checks, World};
use crate::damage::damaged;
use crate::erased::State;
use crate::faces::CodecFace;
use crate::law::{Broken, Checked, Law, letter};
use crate::model::Known;

impl World<'_> {
    pub(super) fn restart(&mut self, at: u8, damage: [u8; 2]) -> Checked {
        self.flight.retain(|message| message.to != at);
        self.note(at, '↻', || "restarts".to_owned());
        if let Some(reload) = self.faces.reload {
            let loaded = reload(&self.node(at).state);
            self.continue_as(at, loaded, ["before saving", "after loading"])?;
        }
        if let Some(codec) = self.faces.codec {
            self.decode_again(at, codec, damage)?;
        }
        self.changed(at)
    }

    fn decode_again(&mut self, at: u8, codec: CodecFace, damage: [u8; 2]) -> Checked {
        let me = self.node(at).me;
        let bytes = (codec.write)(&self.node(at).state);
        let decoded = decode(codec, at, &bytes, me)?;
        let again = (codec.write)(&decoded);
        self.continue_as(at, decoded, ["before encoding", "after decoding"])?;
        if codec.canonical && bytes != again {
            let sides = [("encoded", hex(&bytes)), ("encoded again", hex(&again))];
            return Err(Broken::new(Law::RoundTrip, &[at], &sides));
        }
        // Damaged bytes may be accepted, but nothing may panic.
        if let Ok(corrupt) = (codec.read)(me, &damaged(&bytes, damage)) {
            corrupt.view();
        }
        Ok(())
    }

    /// Replaces a replica with one that was read from its storage, and must show the same.
    fn continue_as(&mut self, at: u8, loaded: State, [before, after]: [&str; 2]) -> Checked {
        if self.checks > Checks::End && !self.is_buffering(at) {
            let old_view = self.view(at);
            self.laws.alike(Law::RoundTrip, &[at], [(before, &old_view), (after, &loaded.view())])?;
        }
        self.node_mut(at).state = loaded;
        self.resend(at, self.edits.buffered(self.node(at).known));
        Ok(())
    }

    /// Copies a state of the replica `at` as a disk or a network would, if the type says how.
    pub(super) fn through_storage(&self, at: u8, state: &State, me: u8) -> Checked<State> {
        match (self.faces.codec, self.faces.reload) {
            (Some(codec), _) => decode(codec, at, &(codec.write)(state), me),
            (None, Some(reload)) => Ok(reload(state)),
            (None, None) => Ok(state.clone()),
        }
    }

    pub(super) fn back_up(&mut self, at: u8) -> Checked {
        self.note(at, '▣', || "backup".to_owned());
        let node = self.node(at);
        let state = if self.faces.is_deterministic {
            node.state.clone()
        } else {
            self.through_storage(at, &node.state, node.me)?
        };
        self.node_mut(at).saved = Some((state, node.known));
        Ok(())
    }

    pub(super) fn rollback(&mut self, at: u8) -> Checked {
        self.flight.retain(|message| message.to != at);
        let me = self.next_me;
        self.next_me = self.next_me.wrapping_add(1);
        self.note(at, '⟲', || "restores a backup".to_owned());
        let (mut state, known) = match &self.node(at).saved {
            Some((saved, known)) => (self.through_storage(at, saved, me)?, *known),
            None => ((self.faces.create)(me), Known::default()),
        };
        state.reborn(me);
        self.node_mut(at).replace(state, known, me);
        self.resend(at, self.edits.buffered(known));
        self.changed(at)
    }

    pub(super) fn copy(&mut self, at: u8, of: u8) -> Checked {
        self.flight.retain(|message| message.to != at);
        let source = self.node(of);
        let (state, known, me) = (source.state.clone(), source.known, source.me);
        self.node_mut(at).replace(state, known, me);
        self.node_mut(at).saved = None;
        self.note(at, '⧉', || format!("is now a copy of {}", letter(of)));
        self.changed(at)
    }
}

fn decode(codec: CodecFace, at: u8, bytes: &[u8], me: u8) -> Checked<State> {
    (codec.read)(me, bytes).map_err(|error| {
        let sides = [("encoded", hex(bytes)), ("decoding error", error)];
        Broken::new(Law::RoundTrip, &[at], &sides)
    })
}
