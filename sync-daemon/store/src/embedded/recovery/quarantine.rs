//! The stored reports of damage: which documents have lost edits, why, and which version restores each.

use crdt::sync::{DocId, Kind};
use crdt::{Delta, VersionVector};
use redb::{Database, ReadableDatabase, WriteTransaction};

use crate::embedded::tables::checksum::{Definition, Writable};
use crate::embedded::tables::{self, Row, Value, version_of, without_content};
use crate::embedded::{Error, RESET};
use crate::storage::Record;

/// By name: the reason, and the version that the document had.
pub(in crate::embedded) const QUARANTINE: Definition<&str, (&str, &[u8])> =
    Definition::new("quarantine.checked");
/// By name: the former index row of a document whose content could not be read. Each start tries it again.
pub(in crate::embedded) const SET_ASIDE: Definition<&str, Value<'static>> = Definition::new("aside.checked");

/// The name under which a loss is reported if it is not known which documents it affects. No document has it.
pub(in crate::embedded) const UNKNOWN: &str = "";

/// A report about one document.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(in crate::embedded) struct Report {
    pub(in crate::embedded) why: String,
    /// The version that the document had; empty if that is lost too.
    pub(in crate::embedded) had: VersionVector,
}

impl Report {
    pub(in crate::embedded) fn new(why: impl ToString, had: VersionVector) -> Self {
        Report { why: why.to_string(), had }
    }

    /// The record that quarantines a document with this report.
    pub(in crate::embedded) fn to_record(&self, doc: DocId) -> Record {
        let delta = Delta { body: self.why.clone().into_bytes(), ..without_content(&self.had) };
        Record { doc, kind: RESET, delta: delta.into(), stamp: None }
    }

    /// The reverse of [`to_record`](Self::to_record).
    pub(in crate::embedded) fn of_record(record: &Record) -> Self {
        Report::new(String::from_utf8_lossy(&record.delta.body), record.version())
    }

    /// Whether a document that is stored with this kind and version has everything that it lost, as far as that is known.
    pub(in crate::embedded) fn is_restored_by(&self, kind: Kind, version: &VersionVector) -> bool {
        !version.is_empty() && (kind == Kind::DELETED || version.covers(&self.had))
    }
}

fn report_of((why, had): (&str, &[u8])) -> Result<Report, Error> {
    Ok(Report::new(why, version_of(had)?))
}

/// The reports in a write transaction.
pub(in crate::embedded) struct Tables<'tx> {
    reports: Writable<'tx, &'static str, (&'static str, &'static [u8])>,
    aside: Writable<'tx, &'static str, Value<'static>>,
}

impl<'tx> Tables<'tx> {
    pub(in crate::embedded) fn open(tx: &'tx WriteTransaction) -> Result<Self, Error> {
        Ok(Tables { reports: QUARANTINE.write(tx)?, aside: SET_ASIDE.write(tx)? })
    }

    fn get(&self, name: &str) -> Result<Option<Report>, Error> {
        self.reports.get(name)?.map(|report| report_of(report.value())).transpose()
    }

    /// Adds a report. An earlier one about the same document keeps its reason.
    pub(in crate::embedded) fn add(&mut self, name: &str, new: &Report) -> Result<(), Error> {
        let mut report = self.get(name)?.unwrap_or_else(|| new.clone());
        report.had.merge(&new.had);
        self.reports.insert(name, (&report.why, &without_content(&report.had).to_bytes()))?;
        Ok(())
    }

    /// Reports that the content of this index row cannot be read, and keeps the row. The caller removes it from the index.
    pub(in crate::embedded) fn set_aside(&mut self, name: &str, row: &Row, why: &str) -> Result<(), Error> {
        let earlier = self.aside.get(name)?.map(|row| Row::read(row.value())).transpose()?;
        if earlier.is_none_or(|earlier| row.version.covers(&earlier.version)) {
            self.aside.insert(name, row.value(&row.version_bytes()))?;
        }
        self.add(name, &Report::new(why, row.version.clone()))
    }

    /// Removes the report about a document, if this row restores it.
    pub(in crate::embedded) fn release_if_restored(&mut self, name: &str, row: &Row) -> Result<(), Error> {
        if self.get(name)?.is_some_and(|report| report.is_restored_by(row.kind, &row.version)) {
            self.remove(name)?;
        }
        Ok(())
    }

    pub(in crate::embedded) fn remove(&mut self, name: &str) -> Result<(), Error> {
        self.reports.remove(name)?;
        self.aside.remove(name)
    }
}

/// Changes the reports in a transaction of their own.
pub(in crate::embedded) fn change(
    db: &Database,
    work: impl FnOnce(&mut Tables<'_>) -> Result<(), Error>,
) -> Result<(), Error> {
    let tx = tables::begin(db)?;
    work(&mut Tables::open(&tx)?)?;
    Ok(tx.commit()?)
}

/// All reports, by name.
pub(in crate::embedded) fn all(db: &Database) -> Result<Vec<(String, Report)>, Error> {
    let reports = QUARANTINE.read(&db.begin_read()?)?;
    let read = reports.iter()?.map(|entry| {
        let (name, report) = entry?;
        Ok((name.value().to_owned(), report_of(report.value())?))
    });
    read.collect()
}

/// Removes all reports, because the operator accepts the losses.
pub(in crate::embedded) fn dismiss_all(db: &Database) -> Result<(), Error> {
    let reports = all(db)?;
    change(db, |tables| reports.iter().try_for_each(|(name, _)| tables.remove(name)))?;
    tracing::warn!(reports = reports.len(), "the reports of damage were dismissed, as requested");
    Ok(())
}
