//! Rewrites a Yjs update of the second encoding in the first.
//!
//! Both have the same fields in the same order. The second keeps most of them in run-length encoded columns, and has
//! binary values where the first has JSON.

use crdt_core::codec::{DecodeError, Reader, Writer};
use crdt_sync::MAX_TRANSFER;

use super::YjsDoc;
use super::block::{GAP, HAS_ORIGIN, HAS_RIGHT, KEYED, any, int, read_clock, skip, units};

impl YjsDoc {
    /// Converts the output of `Y.encodeStateAsUpdateV2` to the version 1 encoding, which all other methods take.
    ///
    /// # Errors
    /// Fails unless all of the bytes are one such update, and if the result would have more than 64 MiB.
    ///
    /// ```
    /// # use crdt::yjs::YjsDoc;
    /// let v2 = [0, 0, 1, 11, 0, 0, 1, 4, 5, 2, b't', b'A', 65, 0, 1, 1, 0, 0, 1, 1, 0, 0];
    /// assert_eq!(YjsDoc::convert_v2(&v2)?, [1, 1, 11, 0, 4, 1, 1, b't', 1, b'A', 0]);
    /// # Ok::<(), crdt::codec::DecodeError>(())
    /// ```
    pub fn convert_v2(update: &[u8]) -> Result<Vec<u8>, DecodeError> {
        let mut converter = Converter::new(update)?;
        converter.items()?;
        converter.deletions()?;
        converter.finish()
    }
}

/// How the runs of a column are encoded. The names are those of lib0.
#[derive(Clone, Copy)]
enum Encoding {
    Rle,
    UintOptRle,
    IntDiffOptRle,
}

struct Column<'a> {
    encoding: Encoding,
    r: Reader<'a>,
    value: u64,
    step: i64,
    /// How many values the current run still has; `None` if it has no end.
    left: Option<u64>,
}

impl<'a> Column<'a> {
    fn new(encoding: Encoding, r: Reader<'a>) -> Self {
        Column { encoding, r, value: 0, step: 0, left: Some(0) }
    }

    fn next(&mut self) -> Result<u64, DecodeError> {
        if self.left == Some(0) {
            self.left = self.begin_run()?;
        }
        self.left = self.left.map(|left| left - 1);
        self.value =
            self.value.checked_add_signed(self.step).ok_or_else(|| self.r.invalid("a negative clock"))?;
        Ok(self.value)
    }

    /// Returns the length of the run.
    fn begin_run(&mut self) -> Result<Option<u64>, DecodeError> {
        let r = &mut self.r;
        let has_length = match self.encoding {
            Encoding::Rle => {
                self.value = r.u8()?.into();
                return (r.remaining() > 0).then(|| Ok(read_clock(r)? + 1)).transpose();
            }
            Encoding::UintOptRle => {
                // The sign says that a length follows, even that of a zero.
                let is_negative = r.clone().u8()? & 0x40 != 0;
                self.value = int(r)?.unsigned_abs();
                is_negative
            }
            Encoding::IntDiffOptRle => {
                let step = int(r)?;
                self.step = step >> 1;
                step & 1 == 1
            }
        };
        Ok(Some(if has_length { read_clock(r)? + 2 } else { 1 }))
    }

    fn is_used_up(&self) -> bool {
        self.r.remaining() == 0 && self.left.is_none_or(|left| left == 0)
    }
}

struct Converter<'a> {
    key_numbers: Column<'a>,
    clients: Column<'a>,
    left_clocks: Column<'a>,
    right_clocks: Column<'a>,
    infos: Column<'a>,
    /// All strings in a row, and the length of each in UTF-16.
    text: &'a str,
    text_lengths: Column<'a>,
    parent_kinds: Column<'a>,
    types: Column<'a>,
    lengths: Column<'a>,
    /// The fields that have no column.
    rest: Reader<'a>,
    /// The byte of `text` at which the next string starts.
    text_at: usize,
    keys: Vec<String>,
    out: Writer,
}

impl<'a> Converter<'a> {
    fn new(update: &'a [u8]) -> Result<Self, DecodeError> {
        use Encoding::{IntDiffOptRle, Rle, UintOptRle};

        let mut rest = Reader::new(update, &[]);
        if rest.u8()? != 0 {
            return Err(rest.invalid("unknown feature flags"));
        }
        let mut column = |encoding| rest.bytes().map(|bytes| Column::new(encoding, Reader::new(bytes, &[])));
        let (key_numbers, clients) = (column(IntDiffOptRle)?, column(UintOptRle)?);
        let (left_clocks, right_clocks) = (column(IntDiffOptRle)?, column(IntDiffOptRle)?);
        let (infos, mut text_lengths) = (column(Rle)?, column(UintOptRle)?);
        Ok(Converter {
            key_numbers,
            clients,
            left_clocks,
            right_clocks,
            infos,
            text: text_lengths.r.str()?,
            text_lengths,
            parent_kinds: column(Rle)?,
            types: column(UintOptRle)?,
            lengths: column(UintOptRle)?,
            rest,
            text_at: 0,
            keys: Vec::new(),
            out: Writer::new(),
        })
    }

    fn items(&mut self) -> Result<(), DecodeError> {
        for _ in 0..self.copy_number()? {
            let items = self.copy_number()?;
            self.out.u64(self.clients.next()?);
            self.copy_number()?;
            (0..items).try_for_each(|_| self.item())?;
        }
        Ok(())
    }

    fn item(&mut self) -> Result<(), DecodeError> {
        self.check_size()?;
        let info = self.infos.next()? as u8;
        self.out.u8(info);
        match info & 0x1f {
            0 => return self.copy_length().map(drop),
            GAP => return self.copy_number().map(drop),
            _ => {}
        }
        if info & HAS_ORIGIN != 0 {
            self.copy_left_id()?;
        }
        if info & HAS_RIGHT != 0 {
            self.out.u64(self.clients.next()?);
            self.out.u64(self.right_clocks.next()?);
        }
        if info & (HAS_ORIGIN | HAS_RIGHT) == 0 {
            let is_root = self.parent_kinds.next()? == 1;
            self.out.u64(is_root.into());
            if is_root { self.copy_string() } else { self.copy_left_id() }?;
            if info & KEYED != 0 {
                self.copy_string()?;
            }
        }
        self.content(info & 0x1f)
    }

    /// `kind` is the number that Yjs gives to the content of an item.
    fn content(&mut self, kind: u8) -> Result<(), DecodeError> {
        match kind {
            1 => self.copy_length().map(drop),
            2 => (0..self.copy_length()?).try_for_each(|_| self.copy_string()),
            3 => self.rest.bytes().map(|bytes| self.out.bytes(bytes)),
            4 => self.copy_string(),
            5 => self.copy_as_json(),
            6 => self.copy_key().and_then(|()| self.copy_as_json()),
            7 => {
                let number = self.types.next()?;
                self.out.u64(number);
                // An XML element and a hook have a name.
                if matches!(number, 3 | 5) { self.copy_key() } else { Ok(()) }
            }
            8 => (0..self.copy_length()?).try_for_each(|_| self.copy_value()),
            9 => self.copy_string().and_then(|()| self.copy_value()),
            _ => Err(self.rest.invalid("unknown item content type")),
        }
    }

    fn deletions(&mut self) -> Result<(), DecodeError> {
        for _ in 0..self.copy_number()? {
            self.copy_number()?;
            let mut end = 0_u64;
            for _ in 0..self.copy_number()? {
                let start = end.saturating_add(read_clock(&mut self.rest)?);
                let length = read_clock(&mut self.rest)? + 1;
                self.out.u64(start);
                self.out.u64(length);
                end = start.saturating_add(length);
            }
        }
        Ok(())
    }

    fn finish(self) -> Result<Vec<u8>, DecodeError> {
        self.rest.end()?;
        let columns = [
            &self.key_numbers,
            &self.clients,
            &self.left_clocks,
            &self.right_clocks,
            &self.infos,
            &self.text_lengths,
            &self.parent_kinds,
            &self.types,
            &self.lengths,
        ];
        if columns.iter().all(|column| column.is_used_up()) && self.text_at == self.text.len() {
            Ok(self.out.into_body())
        } else {
            Err(self.rest.invalid("the columns have more than the items use"))
        }
    }

    /// A run of a few bytes can stand for any number of items or strings.
    fn check_size(&self) -> Result<(), DecodeError> {
        if self.out.len() > MAX_TRANSFER {
            Err(self.rest.limit("size of the converted update"))
        } else {
            Ok(())
        }
    }

    fn copy_number(&mut self) -> Result<u64, DecodeError> {
        self.rest.u64().inspect(|number| self.out.u64(*number))
    }

    fn copy_length(&mut self) -> Result<u64, DecodeError> {
        self.lengths.next().inspect(|length| self.out.u64(*length))
    }

    fn copy_left_id(&mut self) -> Result<(), DecodeError> {
        self.out.u64(self.clients.next()?);
        self.left_clocks.next().map(|clock| self.out.u64(clock))
    }

    fn string(&mut self) -> Result<String, DecodeError> {
        self.check_size()?;
        let (start, length) = (self.text_at, self.text_lengths.next()?);
        let string = units(self.text, start, length);
        if string.encode_utf16().count() as u64 != length {
            return Err(self.rest.invalid("a string is longer than its column"));
        }
        self.text_at = skip(self.text, start, length);
        Ok(string.into_owned())
    }

    fn copy_string(&mut self) -> Result<(), DecodeError> {
        self.string().map(|string| self.out.str(&string))
    }

    fn copy_key(&mut self) -> Result<(), DecodeError> {
        let number = self.key_numbers.next()?;
        if let Some(key) = usize::try_from(number).ok().and_then(|number| self.keys.get(number)) {
            self.out.str(key);
        } else {
            let key = self.string()?;
            self.out.str(&key);
            self.keys.push(key);
        }
        Ok(())
    }

    /// The bytes of the next value, which is then known to be valid and not nested too deeply.
    fn value(&mut self) -> Result<&'a [u8], DecodeError> {
        let mut start = self.rest.clone();
        any(&mut self.rest)?;
        start.raw(self.rest.position() - start.position())
    }

    fn copy_value(&mut self) -> Result<(), DecodeError> {
        self.value().map(|bytes| self.out.raw(bytes))
    }

    fn copy_as_json(&mut self) -> Result<(), DecodeError> {
        let mut json = String::new();
        write_json(&mut Reader::new(self.value()?, &[]), &mut json)?;
        self.out.str(&json);
        Ok(())
    }
}

/// Writes a value as `JSON.stringify` does, which keeps the order of keys and leaves out those that are `undefined`.
fn write_json(r: &mut Reader<'_>, json: &mut String) -> Result<(), DecodeError> {
    let mut ahead = r.clone();
    let (brackets, is_object) = match ahead.u8()? {
        117 => (['[', ']'], false),
        118 => (['{', '}'], true),
        116 | 122 => {
            return Err(r.invalid("a format or an embed has bytes or a BigInt, which version 1 cannot hold"));
        }
        _ => return any(r).map(|scalar| json.push_str(&scalar.to_string())),
    };
    *r = ahead;
    json.push(brackets[0]);
    let start = json.len();
    for _ in 0..r.count(1)? {
        let key = is_object.then(|| r.str()).transpose()?;
        if is_object && r.clone().u8()? == 127 {
            r.u8()?;
            continue;
        }
        json.extend((json.len() > start).then_some(','));
        json.extend(key.map(|key| format!("{}:", serde_json::Value::from(key))));
        write_json(r, json)?;
    }
    json.push(brackets[1]);
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn damaged_updates_are_refused_or_converted_without_a_panic() {
        let update = [0, 0, 1, 11, 0, 0, 1, 4, 5, 2, b't', b'A', 65, 0, 1, 1, 0, 0, 1, 1, 0, 0];
        assert!(YjsDoc::convert_v2(&update).is_ok());
        assert!(YjsDoc::convert_v2(&[&update[..], &[0]].concat()).is_err());
        for at in 0..update.len() {
            assert!(YjsDoc::convert_v2(&update[..at]).is_err(), "{at}");
            for byte in 0..=u8::MAX {
                let mut damaged = update;
                damaged[at] = byte;
                let _ = YjsDoc::convert_v2(&damaged);
            }
        }
    }
}
