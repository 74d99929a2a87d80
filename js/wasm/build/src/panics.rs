//! Removes the code and the data that describe panics.
//!
//! The module has neither a panic hook nor a standard error stream, so a panic is a trap whose message nobody sees. Stable
//! Rust still emits each message and its place in the source, and those compress badly.

use std::collections::HashSet;
use std::convert::Infallible;

use anyhow::Result;
use wasm_encoder::reencode::{Error, Reencode};
use wasm_encoder::{CodeSection, DataSection, Module};
use wasmparser::{Data, DataKind, FunctionBody, Operator, Parser};

use crate::renumber::Functions;

/// Returns the module with a plain trap in place of each panic.
pub fn strip_panics(module: &[u8]) -> Result<Vec<u8>> {
    let mut stripper = Stripper { panicking: panicking_functions(&Functions::of(module)?)? };
    let mut stripped = Module::new();
    stripper.parse_core_module(&mut stripped, Parser::new(0), module)?;
    Ok(stripped.finish())
}

/// The indices of the standard library's functions that do nothing but panic. One that is missed only costs some bytes.
fn panicking_functions(functions: &Functions<'_>) -> Result<HashSet<u32>> {
    const PARTS_OF_NAMES: [&str; 6] = [
        "::panicking::",
        "::panic_",
        "_fail",
        "::handle_error",
        "::handle_alloc_error",
        "::capacity_overflow",
    ];
    let mut panicking = HashSet::new();
    for (index, name) in functions.names()? {
        let library = name.trim_start_matches('<').split(['[', ':']).next();
        let is_standard = matches!(library, Some("core" | "alloc" | "std"));
        if is_standard && PARTS_OF_NAMES.iter().any(|part| name.contains(part)) {
            panicking.insert(index);
        }
    }
    Ok(panicking)
}

struct Stripper {
    panicking: HashSet<u32>,
}

impl Stripper {
    fn is_panic(&self, operator: &Operator<'_>) -> bool {
        matches!(operator, Operator::Call { function_index } if self.panicking.contains(function_index))
    }
}

impl Reencode for Stripper {
    type Error = Infallible;

    fn parse_function_body(&mut self, code: &mut CodeSection, body: FunctionBody<'_>) -> Result<(), Error> {
        let mut kept = Vec::new();
        for operator in body.get_operators_reader()? {
            let operator = operator?;
            // The compiler puts `unreachable` after each call that never returns. That instruction is valid whatever is on
            // the stack, so the call can go together with the code for its arguments.
            if operator == Operator::Unreachable && kept.pop_if(|last| self.is_panic(last)).is_some() {
                while kept.last().is_some_and(makes_argument) {
                    kept.pop();
                }
            }
            kept.push(operator);
        }

        let mut function = self.new_function_with_parsed_locals(&body)?;
        for operator in kept {
            function.instruction(&self.instruction(operator)?);
        }
        code.function(&function);
        Ok(())
    }

    fn parse_data(&mut self, section: &mut DataSection, segment: Data<'_>) -> Result<(), Error> {
        let mut bytes = segment.data.to_vec();
        if let DataKind::Active { offset_expr, .. } = &segment.kind
            && let Operator::I32Const { value: start } = offset_expr.get_operators_reader().read()?
        {
            blank_locations(&mut bytes, start as usize);
        }
        wasm_encoder::reencode::utils::parse_data(self, section, Data { data: &bytes, ..segment })
    }
}

fn makes_argument(operator: &Operator<'_>) -> bool {
    matches!(
        operator,
        Operator::I32Const { .. } | Operator::LocalGet { .. } | Operator::I32Add | Operator::I32Load { .. }
    )
}

/// Zeroes each `core::panic::Location` in the data that is loaded at the address `start`. A location has the address and the
/// length of a file name, a line and a column.
fn blank_locations(data: &mut [u8], start: usize) {
    const SIZE: usize = 16;
    for at in (0..data.len().saturating_sub(SIZE)).step_by(4) {
        let (words, _) = data[at..].as_chunks();
        let address = u32::from_le_bytes(words[0]) as usize;
        let length = u32::from_le_bytes(words[1]) as usize;
        let name = address.checked_sub(start).and_then(|offset| data.get(offset..)?.get(..=length));
        if name.is_some_and(is_source_file) {
            data[at..at + SIZE].fill(0);
        }
    }
}

/// The file names of locations are the only strings of the module that end like this.
fn is_source_file(name: &[u8]) -> bool {
    name.strip_suffix(b".rs\0").is_some_and(|stem| stem.iter().all(u8::is_ascii_graphic))
}
