//! [`Task`]: has a [`Job`] decided, at most once for each idempotency key.

use std::sync::Arc;

use sync_daemon_engine::documents::Documents;
use sync_daemon_store::error::PeerError;

use super::Decision;
use super::attempts::{Tried, Write};
use super::edit::Edit;
use super::idempotency::{KeyUse, KeyedRequest};
use super::intent::Intent;
use super::job::Job;
use super::receipt::Receipt;
use super::refusal::{Cause, Refusal};

/// A client's edit from its first attempt to its result.
pub struct Task {
    intent: Arc<Intent>,
    decision: Decision,
    is_update: bool,
    write: KeyedJob,
}

struct KeyedJob {
    /// `None` while the lane has it.
    job: Option<Box<Job>>,
    key: Option<KeyUse>,
    /// Whether an earlier request with the key has made the edit.
    is_replay: bool,
}

impl Task {
    /// `is_counted` says whether the request has been counted towards the rate of edits.
    pub fn new(intent: &Arc<Intent>, edit: Edit, key: Option<KeyedRequest>, is_counted: bool) -> Self {
        let decision = intent.decision(edit.has_tests());
        let is_update = edit.update().is_some();
        let key = key.map(|key| key.with_body(edit.digest()));
        let job = Some(Job::new(Arc::clone(intent), edit, is_counted));
        Task {
            intent: Arc::clone(intent),
            decision,
            is_update,
            write: KeyedJob { job, key, is_replay: false },
        }
    }

    /// Like [`run`](Self::run), for a client that waits only so long, and that may disconnect.
    pub async fn run_in_time(self) -> Result<(Receipt, bool), Refusal> {
        let ended = if self.write.key.is_some() || self.decision.guard().is_some() {
            // This has to wait for the store. A task of its own finishes even if the client disconnects.
            let intent = Arc::clone(&self.intent);
            intent.in_time(tokio::spawn(self.run())).await?
        } else if self.is_update {
            // So does an update, which may have to wait for the users of its ids to be found.
            tokio::spawn(self.run()).await
        } else {
            return self.run().await;
        };
        ended.map_err(|_| PeerError::Stopped)?
    }

    /// Makes the edit, however long the store takes, unless an earlier request with the same key has. Returns the
    /// receipt, and whether it is an earlier one.
    pub async fn run(self) -> Result<(Receipt, bool), Refusal> {
        let Task { decision, mut write, .. } = self;
        let _claim = match &write.key {
            Some(key) => Some(key.claim().await),
            None => None,
        };
        let receipt = decision.decide(&mut write).await?;
        // After a replay, whatever this job has tried does not stand.
        if !write.is_replay
            && let Some(job) = write.job
        {
            job.finish().await;
        }
        Ok((receipt, write.is_replay))
    }
}

impl Write for KeyedJob {
    type Output = Receipt;
    type Error = Refusal;

    fn cause(refusal: &Refusal) -> Cause {
        refusal.cause()
    }

    async fn attempt(&mut self, decision: &Decision) -> Tried<Receipt> {
        // Only an error loses the job, and no attempt follows one.
        let mut job = self.job.take().ok_or(PeerError::Stopped)?;
        if let Some(key) = &self.key {
            job.record_with(key.recorder());
        }
        let (job, attempt, basis) = job.attempt(decision.guard().cloned()).await?;
        self.job = Some(job);
        Ok((attempt, basis))
    }

    async fn recall(&mut self, documents: &Documents) -> Result<Option<Receipt>, Refusal> {
        let Some(key) = &mut self.key else { return Ok(None) };
        let earlier = key.look_up(documents).await?;
        self.is_replay = earlier.is_some();
        Ok(earlier)
    }

    async fn remember(&mut self, documents: &Documents, receipt: &Receipt) -> bool {
        let Some(key) = &self.key else { return true };
        key.remember(documents, receipt).await
    }
}
