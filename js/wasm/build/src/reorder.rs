//! Orders the functions of a module so that it compresses well.
//!
//! gzip finds only repetitions that are within 32 KB of each other. Sorting by name puts the instances of a generic
//! function, which differ little, next to each other.

use std::collections::HashMap;
use std::convert::Infallible;

use anyhow::Result;
use wasm_encoder::reencode::{Error, Reencode};
use wasm_encoder::{CodeSection, FunctionSection, Module};
use wasmparser::{
    CodeSectionReader, CustomSectionReader, FunctionSectionReader, KnownCustom, Name, Parser, Payload,
    TypeRef,
};

/// Returns the module with its functions sorted by name, and without custom sections such as the names.
pub fn sort_functions(module: &[u8]) -> Result<Vec<u8>> {
    let (mut imported, mut defined, mut names) = (0, 0, HashMap::new());
    for payload in Parser::new(0).parse_all(module) {
        match payload? {
            Payload::ImportSection(imports) => {
                for import in imports.into_imports() {
                    imported += u32::from(matches!(import?.ty, TypeRef::Func(_)));
                }
            }
            Payload::FunctionSection(functions) => defined = functions.count(),
            Payload::CustomSection(section) => names.extend(function_names(&section)?),
            _ => {}
        }
    }
    let mut order: Vec<u32> = (0..defined).collect();
    order.sort_by_key(|function| names.get(&(imported + function)));
    let new_indices = order.iter().map(|function| imported + function).zip(imported..).collect();

    let mut sorted = Module::new();
    Reorder { order, new_indices }.parse_core_module(&mut sorted, Parser::new(0), module)?;
    let sorted = sorted.finish();
    wasmparser::validate(&sorted)?;
    Ok(sorted)
}

fn function_names<'a>(section: &CustomSectionReader<'a>) -> Result<Vec<(u32, &'a str)>> {
    let KnownCustom::Name(subsections) = section.as_known() else { return Ok(Vec::new()) };
    let mut names = Vec::new();
    for subsection in subsections {
        if let Name::Function(functions) = subsection? {
            for function in functions {
                names.push(function.map(|function| (function.index, function.name))?);
            }
        }
    }
    Ok(names)
}

struct Reorder {
    /// The old positions of the functions that the module defines, in their new order.
    order: Vec<u32>,
    /// The new index for each old one. Imported functions come first and keep theirs.
    new_indices: HashMap<u32, u32>,
}

impl Reencode for Reorder {
    type Error = Infallible;

    fn function_index(&mut self, old: u32) -> Result<u32, Error> {
        Ok(self.new_indices.get(&old).copied().unwrap_or(old))
    }

    fn parse_function_section(
        &mut self,
        functions: &mut FunctionSection,
        section: FunctionSectionReader<'_>,
    ) -> Result<(), Error> {
        let types = section.into_iter().collect::<Result<Vec<_>, _>>()?;
        for old in &self.order {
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
        for old in self.order.clone() {
            self.parse_function_body(code, bodies[old as usize].clone())?;
        }
        Ok(())
    }

    fn parse_custom_section(&mut self, _: &mut Module, _: CustomSectionReader<'_>) -> Result<(), Error> {
        Ok(())
    }
}
