//! Reads the functions of a module, and writes the module again with other numbers for them.

use std::convert::Infallible;

use anyhow::Result;
use wasm_encoder::reencode::{Error, Reencode};
use wasm_encoder::{CodeSection, FunctionSection, Module};
use wasmparser::{
    CodeSectionReader, CustomSectionReader, FunctionBody, FunctionSectionReader, Parser, Payload, TypeRef,
};

/// The functions that a module defines. A *position* counts only these, and an *index* counts the imported ones first.
pub struct Functions<'a> {
    module: &'a [u8],
    imported: u32,
    pub types: Vec<u32>,
    pub bodies: Vec<FunctionBody<'a>>,
}

impl<'a> Functions<'a> {
    pub fn of(module: &'a [u8]) -> Result<Self> {
        let mut functions = Functions { module, imported: 0, types: Vec::new(), bodies: Vec::new() };
        for payload in Parser::new(0).parse_all(module) {
            match payload? {
                Payload::ImportSection(imports) => {
                    for import in imports.into_imports() {
                        functions.imported += u32::from(matches!(import?.ty, TypeRef::Func(_)));
                    }
                }
                Payload::FunctionSection(types) => {
                    functions.types = types.into_iter().collect::<Result<_, _>>()?
                }
                Payload::CodeSectionEntry(body) => functions.bodies.push(body),
                _ => {}
            }
        }
        Ok(functions)
    }

    /// Returns the module with only the functions at the positions in `order`, and without custom sections such as the
    /// names. `new_positions` says for each old position which function of the new module takes over its callers.
    pub fn renumber(&self, order: &[u32], new_positions: &[u32]) -> Result<Vec<u8>> {
        let mut module = Module::new();
        let mut renumbering = Renumbering { imported: self.imported, order, new_positions };
        renumbering.parse_core_module(&mut module, Parser::new(0), self.module)?;
        Ok(module.finish())
    }
}

struct Renumbering<'a> {
    imported: u32,
    order: &'a [u32],
    new_positions: &'a [u32],
}

impl Reencode for Renumbering<'_> {
    type Error = Infallible;

    fn function_index(&mut self, old: u32) -> Result<u32, Error> {
        Ok(match old.checked_sub(self.imported) {
            Some(position) => self.imported + self.new_positions[position as usize],
            None => old,
        })
    }

    fn parse_function_section(
        &mut self,
        functions: &mut FunctionSection,
        section: FunctionSectionReader<'_>,
    ) -> Result<(), Error> {
        let types = section.into_iter().collect::<Result<Vec<_>, _>>()?;
        for old in self.order {
            functions.function(types[*old as usize]);
        }
        Ok(())
    }

    fn parse_code_section(
        &mut self,
        code: &mut CodeSection,
        section: CodeSectionReader<'_>,
    ) -> Result<(), Error> {
        let bodies = section.into_iter().collect::<Result<Vec<_>, _>>()?;
        for old in self.order {
            self.parse_function_body(code, bodies[*old as usize].clone())?;
        }
        Ok(())
    }

    fn parse_custom_section(&mut self, _: &mut Module, _: CustomSectionReader<'_>) -> Result<(), Error> {
        Ok(())
    }
}
