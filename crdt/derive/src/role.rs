//! [`Role`]: whether a type is derived as a CRDT or as a plain value, which decides whether it can gain fields.

use proc_macro2::{TokenStream, TokenTree};
use quote::ToTokens;
use syn::{Generics, Type};

#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Role {
    /// `#[derive(Crdt)]`, which writes both `Encode` and `Decode`.
    Crdt,
    /// `#[derive(Encode)]` or `#[derive(Decode)]`. The other one may be written by hand, so the encoding is fixed.
    Value,
}

impl Role {
    /// Whether a field has an empty value that stands in for it when it is missing. `Encode` and `Decode` do not
    /// require a type parameter to be a CRDT, so they do not know that of a field whose type depends on one.
    pub(crate) fn can_omit(self, ty: &Type, generics: &Generics) -> bool {
        self == Role::Crdt && !mentions_parameter(ty.to_token_stream(), generics)
    }
}

fn mentions_parameter(tokens: TokenStream, generics: &Generics) -> bool {
    tokens.into_iter().any(|token| match token {
        TokenTree::Ident(ident) => {
            generics.type_params().any(|param| ident == param.ident || ident == "Self")
        }
        TokenTree::Group(group) => mentions_parameter(group.stream(), generics),
        TokenTree::Punct(_) | TokenTree::Literal(_) => false,
    })
}
