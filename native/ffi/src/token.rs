//! [`TokenRequests`]: says when to ask the app for an access token.

use std::time::Duration;

use parking_lot::Mutex;
use sync_daemon_client::Client;
use tokio::time::{Instant, sleep_until};

use crate::error::Result;

const FIRST_PAUSE: Duration = Duration::from_millis(250);
const LONGEST_PAUSE: Duration = Duration::from_secs(15);

/// The app may fail to get a token, or get one that is refused again, so requests that follow each other are spaced out.
#[derive(Debug)]
pub(crate) struct TokenRequests(Mutex<State>);

#[derive(Clone, Copy, Debug)]
struct State {
    has_token: bool,
    not_before: Instant,
    next_pause: Duration,
}

impl TokenRequests {
    pub(crate) fn new(has_token: bool) -> Self {
        TokenRequests(Mutex::new(State { has_token, not_before: Instant::now(), next_pause: FIRST_PAUSE }))
    }

    pub(crate) fn note_token(&self) {
        self.0.lock().has_token = true;
    }

    pub(crate) async fn next(&self, client: &Client) -> Result<()> {
        let State { has_token, not_before, .. } = *self.0.lock();
        sleep_until(not_before).await;
        // A daemon that admits guests would never ask for the first token.
        if has_token {
            client.wait_token_needed().await?;
        }

        let now = Instant::now();
        let mut state = self.0.lock();
        let has_last_token_worked = now > not_before + state.next_pause;
        let pause = if has_last_token_worked { FIRST_PAUSE } else { state.next_pause };
        state.not_before = now + pause;
        state.next_pause = LONGEST_PAUSE.min(2 * pause);
        Ok(())
    }
}
