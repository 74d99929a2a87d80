//! [`Removals`]: the removal log of a document, which is decoded from an indexed file when it is first needed.

use std::sync::{Arc, OnceLock};

use crdt_core::codec::{Decode, DecodeError, Encode, Reader, Writer};
use crdt_core::context::DotRanges;
use crdt_core::dots::RemovalLog;
use crdt_core::{ReplicaId, VersionVector};

use super::nodes::File;
use crate::compress::Compressed;

#[derive(Clone, Debug, Default)]
pub(crate) struct Removals {
    log: OnceLock<RemovalLog>,
    /// The encoding in the file, until the log changes after it has been decoded.
    stored: Option<Arc<(Compressed, Arc<File>)>>,
    /// What has been merged into `stored`.
    merged: Option<Box<RemovalLog>>,
}

impl From<RemovalLog> for Removals {
    fn from(log: RemovalLog) -> Self {
        Removals { log: log.into(), ..Removals::default() }
    }
}

impl Removals {
    /// Takes what [`save`](Self::save) returned.
    pub(crate) fn load(stored: Compressed, file: &Arc<File>) -> Self {
        let stored = (!stored.is_empty()).then(|| Arc::new((stored, Arc::clone(file))));
        Removals { log: OnceLock::new(), stored, merged: None }
    }

    /// Encodes the log for a file whose version has these replicas.
    pub(crate) fn save(&self, replicas: &[ReplicaId]) -> Compressed {
        match self.stored.as_deref() {
            Some((stored, file)) if self.merged.is_none() && file.version().len() == replicas.len() => {
                stored.clone()
            }
            _ if self.is_empty() => Compressed::default(),
            _ => {
                let mut w = Writer::with_table(replicas.iter().copied()).in_compact();
                self.get().encode(&mut w);
                Compressed::new(w.into_body())
            }
        }
    }

    #[inline]
    pub(crate) fn is_empty(&self) -> bool {
        self.log.get().map_or(self.stored.is_none(), RemovalLog::is_empty)
    }

    #[inline]
    pub(crate) fn get(&self) -> &RemovalLog {
        let decode = |(stored, file): &(Compressed, Arc<File>)| {
            file.damage().or_empty(decode(stored, file), &|w| stored.encode(w))
        };
        self.log.get_or_init(|| {
            let mut log: RemovalLog = self.stored.as_deref().map(decode).unwrap_or_default();
            self.merged.iter().for_each(|merged| log.merge(merged));
            log
        })
    }

    /// A log that has the entries of all events that are later than the file. This decodes nothing.
    pub(crate) fn recent(&self) -> Option<&RemovalLog> {
        self.log.get().or(self.merged.as_deref())
    }

    /// Adds the entries of a delta, without decoding the log.
    pub(crate) fn merge(&mut self, entries: &RemovalLog, forgotten: &VersionVector) {
        let is_closed = self.stored.is_some() && self.log.get().is_none();
        let log = if is_closed { self.merged.get_or_insert_default() } else { self.get_mut() };
        log.merge_after(entries, forgotten);
    }

    #[inline]
    pub(crate) fn get_mut(&mut self) -> &mut RemovalLog {
        if self.stored.is_some() || self.log.get_mut().is_none() {
            self.get();
            (self.stored, self.merged) = (None, None);
        }
        self.log.get_mut().unwrap_or_else(|| unreachable!("the log has just been decoded"))
    }

    /// The entries of these events. The log is not decoded for events that are later than its file.
    #[inline]
    pub(crate) fn part(&self, wanted: &DotRanges) -> RemovalLog {
        if self.is_empty() { RemovalLog::default() } else { self.nonempty_part(wanted) }
    }

    fn nonempty_part(&self, wanted: &DotRanges) -> RemovalLog {
        match self.stored.as_deref() {
            Some((_, file)) if !wanted.iter_ranges().any(|span| file.has_some_of(span)) => {
                self.recent().map(|log| log.part(wanted)).unwrap_or_default()
            }
            _ => self.get().part(wanted),
        }
    }
}

fn decode(stored: &Compressed, file: &File) -> Result<RemovalLog, DecodeError> {
    let (bytes, replicas): (_, Vec<_>) =
        (stored.unpack()?, file.version().iter().map(|(id, _)| id).collect());
    let mut r = Reader::new(&bytes, &replicas).in_compact();
    let log = RemovalLog::decode(&mut r)?;
    let is_remembered = |by| file.version().contains(by) && !file.horizon().contains(by);
    if !log.removed().within(file.version()) || !log.iter().all(|(by, _)| is_remembered(by)) {
        return Err(r.invalid("a removal refers to an unknown event"));
    }
    r.end().map(|()| log)
}
