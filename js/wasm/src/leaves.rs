//! The containers that hold only plain values.

use crdt::doc::{FlagMut, MapMut, Scalar, SetMut, Value};
use wasm_bindgen::prelude::*;

use crate::address::{Place, Resolved, Slot, Target, other_type};
use crate::convert::scalar_from_js;
use crate::doc::RawDoc;
use crate::error::{Result, type_error};
use crate::handle::Handle;
use crate::pack::{Packer, to_js};
use crate::values::is_empty_collection;

#[wasm_bindgen]
#[derive(Clone, Copy, PartialEq)]
pub enum Leaf {
    Plain,
    MultiValue,
    Counter,
    Set,
    RemoveWinsSet,
    Flag,
    DisableWinsFlag,
    Max,
    Min,
    Log,
}

impl Leaf {
    /// The variant that has this number in JavaScript.
    pub(crate) fn from_byte(number: u8) -> Option<Leaf> {
        use Leaf::*;
        let all = [Plain, MultiValue, Counter, Set, RemoveWinsSet, Flag, DisableWinsFlag, Max, Min, Log];
        all.into_iter().find(|leaf| *leaf as u8 == number)
    }

    pub(crate) fn is_flag(self) -> bool {
        matches!(self, Leaf::Flag | Leaf::DisableWinsFlag)
    }

    fn set<'m>(self, map: &'m mut MapMut<'_>, key: &str) -> SetMut<'m> {
        if self == Leaf::Set { map.set(key) } else { map.rw_set(key) }
    }

    fn flag<'m>(self, map: &'m mut MapMut<'_>, key: &str) -> FlagMut<'m> {
        if self == Leaf::Flag { map.flag(key) } else { map.dw_flag(key) }
    }

    fn extreme(self, map: &mut MapMut<'_>, key: &str) -> Option<i64> {
        if self == Leaf::Max { map.max(key).get() } else { map.min(key).get() }
    }

    /// Whether the key holds another value, which would hide an edit of this container.
    fn is_hidden(self, map: &mut MapMut<'_>, key: &str) -> bool {
        let is_empty = match self {
            Leaf::Plain | Leaf::MultiValue => return false,
            Leaf::Counter => map.counter(key).get() == 0,
            Leaf::Set | Leaf::RemoveWinsSet => self.set(map, key).is_empty(),
            Leaf::Flag | Leaf::DisableWinsFlag => !self.flag(map, key).get(),
            Leaf::Max | Leaf::Min => self.extreme(map, key).is_none(),
            Leaf::Log => map.log(key).is_empty(),
        };
        is_empty
            && map.get(key).is_some_and(|shown| match shown {
                Value::Scalar(Scalar::Bool(_)) if self == Leaf::DisableWinsFlag => false,
                Value::Scalar(_) => !matches!(self, Leaf::Counter | Leaf::Set | Leaf::Flag),
                shown => !is_empty_collection(&shown),
            })
    }

    pub(crate) fn write(self, map: &mut MapMut<'_>, key: &str, value: Scalar) -> Result<()> {
        match (self, value) {
            (Leaf::Plain, value) => map.put(key, value),
            (Leaf::MultiValue, value) => map.offer(key, value),
            (Leaf::Counter, Scalar::Int(n)) => map.counter(key).add(n),
            (Leaf::Set | Leaf::RemoveWinsSet, member) => self.set(map, key).insert(member),
            (Leaf::Flag | Leaf::DisableWinsFlag, Scalar::Bool(true)) => self.flag(map, key).enable(),
            (Leaf::Flag | Leaf::DisableWinsFlag, Scalar::Bool(false)) => self.flag(map, key).disable(),
            (Leaf::Max, Scalar::Int(n)) => map.max(key).set(n),
            (Leaf::Min, Scalar::Int(n)) => map.min(key).set(n),
            (Leaf::Log, entry) => map.log(key).append(entry),
            _ => return Err(type_error("this container cannot hold such a value")),
        }
        Ok(())
    }
}

/// A member, and the float that another language may have written for it. JavaScript cannot tell the two apart.
fn forms_of(member: &JsValue) -> Result<Vec<Scalar>> {
    let scalar = scalar_from_js(member)?;
    let float = member.as_f64().filter(|_| matches!(scalar, Scalar::Int(_))).map(Scalar::Float);
    Ok(float.into_iter().chain([scalar]).collect())
}

impl RawDoc {
    fn peek_entry(&self, at: &Resolved, read: &mut dyn FnMut(&mut MapMut<'_>, &str)) -> Result<()> {
        self.peek(at, &mut |slot| slot.key().map(|(map, key)| read(map, key)))
    }

    fn edit_entry(
        &mut self,
        at: &Resolved,
        leaf: Leaf,
        edit: &mut dyn FnMut(&mut MapMut<'_>, &str) -> Result<()>,
    ) -> Result<()> {
        let target = match leaf {
            Leaf::MultiValue => Target::Shown,
            Leaf::Set | Leaf::RemoveWinsSet => Target::Set,
            _ => Target::Leaf,
        };
        let place = Place::for_edit(&self.read(), at, target)?;
        self.transact(&mut |tx| {
            place.edit(tx, &mut |slot| {
                let (map, key) = slot.key()?;
                if leaf.is_hidden(map, key) { Err(other_type(place.pointer())) } else { edit(map, key) }
            })
        })
    }
}

#[wasm_bindgen]
impl RawDoc {
    /// The content of the container of this type; undefined if there is none.
    #[wasm_bindgen(js_name = readLeaf)]
    pub fn read_leaf(&self, handle: &Handle, leaf: Leaf) -> Result<JsValue> {
        let at = &self.resolve(handle);
        let mut content = JsValue::UNDEFINED;
        self.peek_entry(at, &mut |map, key| {
            content = match leaf {
                Leaf::Plain | Leaf::MultiValue => JsValue::UNDEFINED,
                Leaf::Counter => to_js(&map.counter(key).get()),
                Leaf::Set | Leaf::RemoveWinsSet => Packer::build(|out| out.array(leaf.set(map, key).iter())),
                Leaf::Flag | Leaf::DisableWinsFlag => leaf.flag(map, key).get().into(),
                Leaf::Max | Leaf::Min => to_js(&leaf.extreme(map, key)),
                Leaf::Log => Packer::build(|out| out.array(map.log(key).iter())),
            }
        })?;
        Ok(content)
    }

    /// Adds to a counter, set or log, or sets any other leaf.
    #[wasm_bindgen(js_name = editLeaf)]
    pub fn edit_leaf(&mut self, handle: &Handle, leaf: Leaf, value: &JsValue) -> Result<()> {
        let at = &self.resolve(handle);
        let mut value = scalar_from_js(value)?;
        if leaf != Leaf::Plain {
            return self
                .edit_entry(at, leaf, &mut |map, key| leaf.write(map, key, std::mem::take(&mut value)));
        }
        // Only a plain value can also be an element of a list.
        self.edit(at, Target::Shown, &mut |slot| {
            let value = std::mem::take(&mut value);
            if let Slot::Element(list, index) = slot {
                list.put(index, value);
                return Ok(());
            }
            slot.key().and_then(|(map, key)| leaf.write(map, key, value))
        })
    }

    #[wasm_bindgen(js_name = resetCounter)]
    pub fn reset_counter(&mut self, handle: &Handle) -> Result<()> {
        let at = &self.resolve(handle);
        self.edit_entry(at, Leaf::Counter, &mut |map, key| {
            map.counter(key).reset();
            Ok(())
        })
    }

    #[wasm_bindgen(js_name = setSize)]
    pub fn set_size(&self, handle: &Handle, leaf: Leaf) -> Result<usize> {
        let at = &self.resolve(handle);
        let mut size = 0;
        self.peek_entry(at, &mut |map, key| size = leaf.set(map, key).len())?;
        Ok(size)
    }

    #[wasm_bindgen(js_name = setHas)]
    pub fn set_has(&self, handle: &Handle, leaf: Leaf, member: &JsValue) -> Result<bool> {
        let at = &self.resolve(handle);
        let (forms, mut has) = (forms_of(member)?, false);
        self.peek_entry(at, &mut |map, key| {
            has = forms.iter().any(|form| leaf.set(map, key).contains(form.clone()));
        })?;
        Ok(has)
    }

    #[wasm_bindgen(js_name = setDelete)]
    pub fn set_delete(&mut self, handle: &Handle, leaf: Leaf, member: &JsValue) -> Result<()> {
        let at = &self.resolve(handle);
        let forms = forms_of(member)?;
        self.edit_entry(at, leaf, &mut |map, key| {
            let mut set = leaf.set(map, key);
            for form in &forms {
                // A remove-wins set keeps a tombstone for each removal, so an absent float is left alone.
                if Some(form) == forms.last() || set.contains(form.clone()) {
                    set.remove(form.clone());
                }
            }
            Ok(())
        })
    }
}
