//! Derives `Encode::write_type_name`, which names a type and describes its fields or variants.

use proc_macro2::{Ident, TokenStream};
use quote::quote;
use syn::ext::IdentExt;
use syn::punctuated::Punctuated;
use syn::{Attribute, Data, DataEnum, DeriveInput, Error, Expr, ExprLit, Fields, Lit, Meta, Token, Variant};

use crate::role::Role;

pub(crate) fn method(input: &DeriveInput, role: Role) -> Result<TokenStream, Error> {
    let name = recorded_name(&input.attrs, &input.ident)?;
    let body = match &input.data {
        Data::Struct(data) => structure(input, role, &name, &data.fields)?,
        Data::Enum(data) => enumeration(input, role, &name, data)?,
        Data::Union(_) => quote!(),
    };
    Ok(quote!(fn write_type_name(name: &mut ::crdt::codec::TypeName) { #body }))
}

/// The name that typed documents record for a type or a variant.
pub(crate) fn recorded_name(attrs: &[Attribute], ident: &Ident) -> Result<String, Error> {
    Ok(chosen_name(attrs)?.unwrap_or_else(|| ident.unraw().to_string()))
}

/// The fields of a variant are described like a struct named `Enum::Variant`.
pub(crate) fn variant_name(input: &DeriveInput, variant: &Variant) -> Result<String, Error> {
    let name = recorded_name(&input.attrs, &input.ident)?;
    Ok(format!("{name}::{}", recorded_name(&variant.attrs, &variant.ident)?))
}

fn structure(input: &DeriveInput, role: Role, name: &str, fields: &Fields) -> Result<TokenStream, Error> {
    let mut members = Vec::new();
    for (index, field) in fields.iter().enumerate() {
        let label = match &field.ident {
            Some(ident) => recorded_name(&field.attrs, ident)?,
            None => chosen_name(&field.attrs)?.unwrap_or_else(|| index.to_string()),
        };
        let ty = &field.ty;
        let write = quote!(<#ty as ::crdt::codec::Encode>::write_type_name);
        members.push(member(&label, role.can_omit(ty, &input.generics), &write));
    }
    let kind = if role == Role::Crdt { quote!(Crdt) } else { quote!(Value) };
    Ok(derived(name, &kind, &members))
}

fn enumeration(input: &DeriveInput, role: Role, name: &str, data: &DataEnum) -> Result<TokenStream, Error> {
    let mut members = Vec::new();
    for variant in &data.variants {
        let label = recorded_name(&variant.attrs, &variant.ident)?;
        let fields = structure(input, role, &variant_name(input, variant)?, &variant.fields)?;
        members.push(member(&label, true, &quote!(|name| #fields)));
    }
    Ok(derived(name, &quote!(Enum), &members))
}

fn member(label: &str, can_be_added: bool, write: &TokenStream) -> TokenStream {
    quote!(::crdt::codec::DerivedMember { label: #label, can_be_added: #can_be_added, write_type_name: #write })
}

fn derived(name: &str, kind: &TokenStream, members: &[TokenStream]) -> TokenStream {
    quote! {
        name.derived(&::crdt::codec::Derived {
            rust_type: ::core::any::type_name::<Self>(),
            name: #name,
            kind: ::crdt::codec::DerivedKind::#kind,
            members: &[#(#members),*],
        })
    }
}

/// The value of `#[crdt(name = "…")]`. Other options belong to other derive macros.
fn chosen_name(attrs: &[Attribute]) -> Result<Option<String>, Error> {
    for option in options(attrs)? {
        if let Meta::NameValue(option) = option
            && option.path.is_ident("name")
        {
            let Expr::Lit(ExprLit { lit: Lit::Str(name), .. }) = &option.value else {
                return Err(Error::new_spanned(&option.value, "expected a string"));
            };
            return Ok(Some(name.value()));
        }
    }
    Ok(None)
}

/// The options in all `#[crdt(…)]` attributes.
pub(crate) fn options(attrs: &[Attribute]) -> Result<Vec<Meta>, Error> {
    let mut options = Vec::new();
    for attribute in attrs.iter().filter(|attribute| attribute.path().is_ident("crdt")) {
        options.extend(attribute.parse_args_with(Punctuated::<Meta, Token![,]>::parse_terminated)?);
    }
    Ok(options)
}
