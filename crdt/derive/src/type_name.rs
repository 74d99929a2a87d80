//! Derives `Encode::write_type_name`.

use proc_macro2::TokenStream;
use quote::quote;
use syn::ext::IdentExt;
use syn::punctuated::Punctuated;
use syn::{Data, DeriveInput, Error, Expr, ExprLit, Lit, Meta, Token};

/// A struct is named with the types of its fields, which determine its encoding. An enum is named without its
/// variants, because new ones may be added at the end.
pub(crate) fn method(input: &DeriveInput) -> Result<TokenStream, Error> {
    let name = chosen_name(input)?.unwrap_or_else(|| input.ident.unraw().to_string());
    let body = if let Data::Struct(data) = &input.data {
        let types = data.fields.iter().map(|field| &field.ty);
        quote!(name.structure(#name, &[#(<#types as ::crdt::codec::Encode>::write_type_name),*]))
    } else {
        quote!(name.plain(#name))
    };
    Ok(quote!(fn write_type_name(name: &mut ::crdt::codec::TypeName) { #body; }))
}

/// The value of `#[crdt(name = "…")]`. Other options belong to other derive macros.
fn chosen_name(input: &DeriveInput) -> Result<Option<String>, Error> {
    for attribute in input.attrs.iter().filter(|attribute| attribute.path().is_ident("crdt")) {
        for option in attribute.parse_args_with(Punctuated::<Meta, Token![,]>::parse_terminated)? {
            if let Meta::NameValue(option) = option
                && option.path.is_ident("name")
            {
                let Expr::Lit(ExprLit { lit: Lit::Str(name), .. }) = &option.value else {
                    return Err(Error::new_spanned(&option.value, "expected a string"));
                };
                return Ok(Some(name.value()));
            }
        }
    }
    Ok(None)
}
