//! [`Backlog`]: the writer's tasks that wait in memory while the disk is full.

use std::collections::VecDeque;

use crate::embedded::{Error, Task};

/// How many bytes of records may wait. Beyond that, the store fails for good.
const BACKLOG_BYTES: usize = 256 << 20;
/// What a record counts for in addition to its body.
const RECORD_OVERHEAD: usize = 256;

#[derive(Debug, Default)]
pub(super) struct Backlog {
    tasks: VecDeque<Task>,
    bytes: usize,
}

impl Backlog {
    /// Keeps a task for later, unless it is one that is repeated or refused.
    pub(super) fn push(&mut self, task: Task) -> Result<(), Error> {
        let task = match task {
            // Dropping the permit lets the lane go on.
            Task::Append(record, _) | Task::AppendTyped(record, _) => Task::Append(record, None),
            Task::Rewrite(_) | Task::Forward(_) => task,
            Task::Sweep | Task::Tick | Task::Reclaim(_) | Task::Flush(_) => return Ok(()),
        };
        self.bytes += size(&task);
        self.tasks.push_back(task);
        if self.bytes <= BACKLOG_BYTES {
            return Ok(());
        }
        let limit = BACKLOG_BYTES >> 20;
        Err(format!("the disk stayed full for more than {limit} MiB of edits; make room and restart").into())
    }

    pub(super) fn pop(&mut self) -> Option<Task> {
        self.tasks.pop_front().inspect(|task| self.bytes -= size(task))
    }

    pub(super) fn len(&self) -> usize {
        self.tasks.len()
    }
}

fn size(task: &Task) -> usize {
    task.records().iter().map(|record| record.delta.body.len() + RECORD_OVERHEAD).sum()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::embedded::tests::noise;

    #[test]
    fn the_backlog_is_bounded() {
        let (record, _) = noise("d", 100_000);
        let fitting = BACKLOG_BYTES / (record.delta.body.len() + RECORD_OVERHEAD);
        let mut backlog = Backlog::default();
        let mut push = || backlog.push(Task::Append(record.clone(), None));
        assert!((0..fitting).all(|_| push().is_ok()));
        assert!(push().unwrap_err().to_string().contains("256 MiB"));
    }
}
