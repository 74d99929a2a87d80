//! The presence of a [`Handle`], in the form of the npm package.
//!
//! A browser has one connection for all its tabs, so a client's value is `{"tabs": {ID: STATE}}`. A Rust app is a client with one tab.

use std::collections::BTreeMap;

use crdt::ReplicaId;
use serde::Serialize;
use serde::de::DeserializeOwned;
use serde_json::{Map, Value, json};
use tokio::sync::watch;

use super::Handle;
use crate::error::HandleError;
use crate::options::Content;

/// The npm package has the same limit.
const MAX_STATE_BYTES: usize = 16 << 10;

impl<T: Content> Handle<T> {
    /// Shows a state to the others who have the document open, such as a name and a [caret](crate::TextField::cursor). It is a
    /// struct or a map of at most 16 KiB as JSON, and replaces the last one. An empty one, `None` and `()` end the presence.
    ///
    /// Presence is never stored. It ends with the last handle, and within 30 seconds after the connection.
    ///
    /// # Errors
    /// [`HandleError::Presence`]; [`HandleError::Nested`]; [`HandleError::Peer`] if the client has stopped.
    ///
    /// ```
    #[doc = include_str!("../doctest.txt")]
    /// note.set_presence(&serde_json::json!({"name": "Ada"}))?;
    /// note.set_presence(&())?;
    /// # Ok::<(), Box<dyn std::error::Error>>(()) }).unwrap();
    /// ```
    pub fn set_presence(&self, state: &impl Serialize) -> Result<(), HandleError> {
        let value = encode(self.binding().documents().id(), state).map_err(HandleError::Presence)?;
        self.binding().set_presence(value)
    }

    /// The states of the others, by an id that lasts for as long as their app or tab runs. A state that does not read as a `P` is
    /// left out, so give `P` defaults for what other apps may not send.
    ///
    /// ```
    #[doc = include_str!("../doctest.txt")]
    /// #[derive(serde::Deserialize)]
    /// struct User { name: String }
    /// for user in note.peers::<User>().values() {
    ///     println!("{} is here", user.name);
    /// }
    /// # Ok::<(), Box<dyn std::error::Error>>(()) }).unwrap();
    /// ```
    pub fn peers<P: DeserializeOwned>(&self) -> BTreeMap<String, P> {
        let values = self.watch_peers().borrow().clone();
        let states = decode(self.binding().documents().id(), &values).into_iter();
        states.filter_map(|(id, state)| Some((id, P::deserialize(state).ok()?))).collect()
    }

    /// A receiver whose `changed` returns when there are new [`peers`](Self::peers). It ends like that of [`watch`](Self::watch).
    ///
    /// ```no_run
    #[doc = include_str!("../doctest.txt")]
    /// let mut changes = note.watch_peers();
    /// while changes.changed().await.is_ok() {
    ///     println!("{} others are here", note.peers::<serde_json::Value>().len());
    /// }
    /// # Ok::<(), Box<dyn std::error::Error>>(()) }).unwrap();
    /// ```
    pub fn watch_peers(&self) -> watch::Receiver<Vec<(ReplicaId, Vec<u8>)>> {
        self.binding().presences()
    }
}

fn encode(own: ReplicaId, state: &impl Serialize) -> Result<Option<Vec<u8>>, String> {
    let state = serde_json::to_value(state).map_err(|error| error.to_string())?;
    if state.is_null() || state.as_object().is_some_and(Map::is_empty) {
        return Ok(None);
    }
    if !state.is_object() {
        return Err("a state must be a struct or a map".to_owned());
    }
    if state.to_string().len() > MAX_STATE_BYTES {
        return Err(format!("a state may have at most {MAX_STATE_BYTES} bytes of JSON"));
    }
    Ok(Some(json!({"tabs": {own.to_string(): state}}).to_string().into_bytes()))
}

/// The states in the values of other clients. An object without tabs is the state of its client, and anything else is ignored.
fn decode(own: ReplicaId, values: &[(ReplicaId, Vec<u8>)]) -> BTreeMap<String, Value> {
    let clients = Vec::from_iter(values.iter().map(|(client, _)| client.to_string()));
    let own = own.to_string();
    let mut states = BTreeMap::new();
    for (client, (_, value)) in clients.iter().zip(values) {
        let Ok(Value::Object(value)) = serde_json::from_slice(value) else { continue };
        let Some(Value::Object(tabs)) = value.get("tabs") else {
            states.insert(client.clone(), Value::Object(value));
            continue;
        };
        for (id, state) in tabs {
            // Nobody speaks for a client that has a value of its own.
            let is_of_another = id != client && (*id == own || clients.contains(id));
            if state.is_object() && !is_of_another {
                states.insert(id.clone(), state.clone());
            }
        }
    }
    states
}
