//! Makes the same work look the same in all functions of a module, so that it compresses well.
//!
//! The compiler numbers the locals of a function after its parameters, in the order of their first use. Even the frame
//! pointer therefore has another number in each function. This gives locals with similar roles the same numbers, and fills the
//! gaps with unused ones, which an optimizing engine drops.

use std::cmp::Reverse;
use std::convert::Infallible;

use anyhow::Result;
use wasm_encoder::reencode::{Error, Reencode};
use wasm_encoder::{CodeSection, Function, MemArg, Module, ValType};
use wasmparser::{FunctionBody, Operator, Parser};

use crate::renumber::Functions;

/// Few functions have more parameters than this.
const FIRST_LOCAL: usize = 8;
/// Few functions need numbers beyond this for their 32-bit locals.
const FIRST_WIDE_LOCAL: usize = 48;

pub fn make_uniform(module: &[u8]) -> Result<Vec<u8>> {
    let mut rewriter = Rewriter { parameter_counts: Functions::of(module)?.parameter_counts() };
    let mut uniform = Module::new();
    rewriter.parse_core_module(&mut uniform, Parser::new(0), module)?;
    Ok(uniform.finish())
}

struct Rewriter {
    parameter_counts: Vec<usize>,
}

impl Reencode for Rewriter {
    type Error = Infallible;

    /// An alignment is only a hint, so each instruction can always have the same one.
    fn mem_arg(&mut self, old: wasmparser::MemArg) -> Result<MemArg, Error> {
        Ok(MemArg { offset: old.offset, memory_index: old.memory, align: old.max_align.min(2).into() })
    }

    fn parse_function_body(&mut self, code: &mut CodeSection, body: FunctionBody<'_>) -> Result<(), Error> {
        let parameters = self.parameter_counts[code.len() as usize];
        // Parameters keep their numbers, so their types do not matter here.
        let mut types = vec![ValType::I32; parameters];
        for group in body.get_locals_reader()? {
            let (count, ty) = group?;
            types.extend(std::iter::repeat_n(self.val_type(ty)?, count as usize));
        }
        let mut operators = body.get_operators_reader()?.into_iter().collect::<Result<Vec<_>, _>>()?;

        let mut uses = vec![0; types.len()];
        for local in operators.iter_mut().filter_map(local_of) {
            uses[*local as usize] += 1;
        }
        let frame = frame_pointer(&operators);
        let mut order = Vec::from_iter(parameters..types.len());
        order.sort_by_key(|&local| (Some(local) != frame, types[local], Reverse(uses[local])));

        let mut new_types = types[..parameters].to_vec();
        let mut new_numbers = Vec::from_iter(0..types.len());
        for local in order {
            let first = if types[local] == ValType::I32 { FIRST_LOCAL } else { FIRST_WIDE_LOCAL };
            new_numbers[local] = first.max(new_types.len());
            new_types.resize(new_numbers[local], ValType::I32);
            new_types.push(types[local]);
        }

        let mut function = Function::new_with_locals_types(new_types.split_off(parameters));
        for mut operator in operators {
            if let Some(local) = local_of(&mut operator) {
                *local = new_numbers[*local as usize] as u32;
            }
            function.instruction(&self.instruction(operator)?);
        }
        code.function(&function);
        Ok(())
    }
}

fn local_of<'o>(operator: &'o mut Operator<'_>) -> Option<&'o mut u32> {
    match operator {
        Operator::LocalGet { local_index }
        | Operator::LocalSet { local_index }
        | Operator::LocalTee { local_index } => Some(local_index),
        _ => None,
    }
}

/// The local that points to the frame, if the function starts by making room on the stack.
fn frame_pointer(operators: &[Operator<'_>]) -> Option<usize> {
    match operators {
        [Operator::GlobalGet { .. }, _, Operator::I32Sub, Operator::LocalTee { local_index }, ..] => {
            Some(*local_index as usize)
        }
        _ => None,
    }
}
