//! [`RawCounter`]: the counters that stand alone, outside a document.

use crdt::codec::{Decode, DecodeError, Encode};
use crdt::counter::{BoundedCounter, GCounter, PnCounter};
use crdt::dots::DotStore;
use crdt::replica::{Change, Replica};
use crdt::{ReplicaId, VersionVector};
use wasm_bindgen::prelude::*;

use crate::convert::{MAX_SAFE_INTEGER, parse_replica};
use crate::doc::now;
use crate::error::{Result, error, range_error, type_error};
use crate::pack::to_js;
use crate::unpack::Unpacker;

/// The first bytes of what `Replica::save` writes.
const SNAPSHOT_MAGIC: &[u8] = b"CRDR";

#[wasm_bindgen]
#[derive(Clone, Copy)]
pub enum CounterKind {
    Grow,
    UpDown,
    Bounded,
}

enum State {
    Grow(Replica<GCounter>),
    UpDown(Replica<PnCounter>),
    Bounded(Replica<BoundedCounter>),
}

/// Evaluates an expression with the replica of any kind.
macro_rules! any_kind {
    ($state:expr, $replica:ident => $result:expr) => {
        match $state {
            State::Grow($replica) => $result,
            State::UpDown($replica) => $result,
            State::Bounded($replica) => $result,
        }
    };
}

/// Applies a delta or a snapshot. Merging goes through here too, which keeps the module small.
fn apply<T>(replica: &mut Replica<T>, bytes: &[u8]) -> std::result::Result<(), DecodeError>
where
    T: DotStore + Encode + Decode,
{
    let change = if bytes.starts_with(SNAPSHOT_MAGIC) {
        let saved = Replica::<T>::load_without_type(bytes, ReplicaId::MIN);
        // A delta can begin with the same bytes by chance.
        saved
            .map(|saved| saved.delta_since(replica.seen().version()))
            .or_else(|cause| Change::from_bytes(bytes).map_err(|_| cause))
    } else {
        Change::from_bytes(bytes)
    };
    change.map(|change| replica.apply(&change))
}

#[wasm_bindgen]
pub struct RawCounter {
    author: ReplicaId,
    state: State,
}

impl RawCounter {
    fn seen(&self) -> &VersionVector {
        any_kind!(&self.state, replica => replica.seen().version())
    }

    /// A replica believes every delta, even one that claims all the events that its own id can have.
    fn check_room(&self) -> Result<()> {
        if self.seen().get(self.author) >= MAX_SAFE_INTEGER as u64 {
            return Err(error(
                "a forged delta has used up this replica id; load the counter under a new one",
            ));
        }
        Ok(())
    }
}

/// TypeScript has checked that each amount is a safe integer, and that only an up-and-down counter gets a negative one.
#[wasm_bindgen]
impl RawCounter {
    #[wasm_bindgen(constructor)]
    pub fn new(kind: CounterKind, author: &str) -> Result<RawCounter> {
        let author = parse_replica(author)?;
        let state = match kind {
            CounterKind::Grow => State::Grow(Replica::new(author)),
            CounterKind::UpDown => State::UpDown(Replica::new(author)),
            CounterKind::Bounded => State::Bounded(Replica::new(author)),
        };
        Ok(RawCounter { author, state })
    }

    /// Replaces the state with a saved one.
    pub fn load(&mut self, bytes: &[u8]) -> Result<()> {
        any_kind!(&mut self.state, replica => Replica::load_without_type(bytes, self.author).map(|saved| *replica = saved))
            .map_err(|cause| error(format_args!("cannot load the counter: {cause}")))
    }

    pub fn author(&self) -> String {
        self.author.to_string()
    }

    pub fn value(&self) -> f64 {
        any_kind!(&self.state, replica => replica.value().get() as f64)
    }

    pub fn add(&mut self, amount: f64) -> Result<()> {
        self.check_room()?;
        any_kind!(&mut self.state, replica => replica.update(now(), |count, cx| count.add(amount as _, cx)));
        Ok(())
    }

    pub fn rights(&self, holder: &str) -> Result<f64> {
        let State::Bounded(replica) = &self.state else { return Ok(0.0) };
        Ok(replica.value().rights(parse_replica(holder)?) as f64)
    }

    pub fn debt(&self, holder: &str) -> Result<f64> {
        let State::Bounded(replica) = &self.state else { return Ok(0.0) };
        Ok(replica.value().debt(parse_replica(holder)?) as f64)
    }

    pub fn overspent(&self) -> f64 {
        let State::Bounded(replica) = &self.state else { return 0.0 };
        replica.value().overspent() as f64
    }

    /// Transfers rights to a receiver, or else subtracts the amount.
    pub fn spend(&mut self, amount: f64, receiver: Option<String>) -> Result<()> {
        self.check_room()?;
        let receiver = receiver.as_deref().map(parse_replica).transpose()?;
        let State::Bounded(replica) = &mut self.state else {
            return Err(type_error("only a bounded counter has rights"));
        };
        let spent = replica.update(now(), |count, cx| match receiver {
            Some(receiver) => count.transfer(amount as u64, receiver, cx),
            None => count.take(amount as u64, cx),
        });
        spent.map_err(range_error)
    }

    pub fn version(&self) -> JsValue {
        to_js(self.seen())
    }

    pub fn save(&self) -> Vec<u8> {
        any_kind!(&self.state, replica => replica.save())
    }

    #[wasm_bindgen(js_name = deltaSince)]
    pub fn delta_since(&self, version: &[u8]) -> Result<Vec<u8>> {
        let since = Unpacker::new(version).version()?;
        Ok(any_kind!(&self.state, replica => replica.delta_since(&since).to_bytes()))
    }

    pub fn apply(&mut self, bytes: &[u8]) -> Result<()> {
        any_kind!(&mut self.state, replica => apply(replica, bytes))
            .map_err(|cause| error(format_args!("cannot apply the delta: {cause}")))
    }
}
