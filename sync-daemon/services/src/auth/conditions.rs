//! [`Conditions`]: the audiences and claims that the tokens of identity providers must have.

use sync_daemon_store::error::StartError;

use super::claims::Claims;
use super::denied::Received;
use super::{AuthOptions, Denied, invalid};

/// The conditions for each issuer. If no issuer is configured, there is one entry, for all tokens.
#[derive(Debug)]
pub(super) struct Conditions(Vec<OfIssuer>);

#[derive(Debug)]
struct OfIssuer {
    issuer: Option<String>,
    audiences: Vec<String>,
    required: Vec<Requirement>,
}

/// A claim that a token must have, with one of these values if there are any.
#[derive(Debug)]
struct Requirement {
    claim: String,
    values: Vec<String>,
}

impl Conditions {
    pub(super) fn new(options: &AuthOptions) -> Result<Self, StartError> {
        let issuers = options.issuers();
        let audiences = Vec::from_iter(options.audience.iter().chain(&options.more_audiences).cloned());
        let of = |issuer: Option<&String>| {
            let required = select("--require-claim", &options.required_claims, issuer, &issuers)?;
            Ok::<_, StartError>(OfIssuer {
                issuer: issuer.cloned(),
                audiences: select("--audience", &audiences, issuer, &issuers)?,
                required: requirements(&required)?,
            })
        };
        if issuers.is_empty() {
            return Ok(Conditions(vec![of(None)?]));
        }
        issuers.iter().map(Some).map(of).collect::<Result<_, _>>().map(Conditions)
    }

    /// Checks a token whose issuer has been accepted.
    pub(super) fn check(&self, claims: &Claims) -> Result<(), Denied> {
        for conditions in &self.0 {
            if conditions.issuer.is_none() || claims.names_any("iss", conditions.issuer.as_slice()) {
                conditions.check(claims)?;
            }
        }
        Ok(())
    }
}

impl OfIssuer {
    fn check(&self, claims: &Claims) -> Result<(), Denied> {
        claims.check_times()?;
        claims.check_audience(&self.audiences)?;
        if claims.get("aud").is_none() && !self.audiences.is_empty() {
            return Err(Denied::OtherAudience(Received::of(None)));
        } else if claims.get("exp").is_none() {
            return Err(Denied::NoExpiry);
        }
        for Requirement { claim, values } in &self.required {
            let found = claims.texts(claim);
            if !found.iter().any(|text| values.is_empty() || values.contains(text)) {
                let value = claims.get(claim).cloned().or_else(|| (!found.is_empty()).then(|| found.into()));
                return Err(Denied::Required(claim.clone(), Received::of(value.as_ref())));
            }
        }
        Ok(())
    }
}

/// The values of a flag that apply to one of the `issuers`. A value of the form `ISSUER|VALUE` applies only to that issuer.
fn select(
    flag: &'static str,
    values: &[String],
    issuer: Option<&String>,
    issuers: &[String],
) -> Result<Vec<String>, StartError> {
    let mut selected = Vec::new();
    for value in values {
        match value.split_once('|').map(|(start, rest)| (start.trim(), rest.trim())) {
            Some((start, rest)) if issuer.is_some_and(|issuer| issuer == start) => {
                selected.push(rest.to_owned())
            }
            Some((start, _)) if issuers.iter().any(|other| other == start) => {}
            // In `https://app.example/id=auth0|1`, the bar belongs to the value of a claim.
            Some((start, _)) if start.contains("://") && !start.contains('=') => {
                return Err(invalid(flag, format!("{value:?}: no --issuer is exactly {start}")));
            }
            _ => selected.push(value.clone()),
        }
    }
    Ok(selected)
}

/// Parses `CLAIM=VALUE` and `CLAIM`. The values of one claim are alternatives.
fn requirements(texts: &[String]) -> Result<Vec<Requirement>, StartError> {
    let mut all: Vec<Requirement> = Vec::new();
    for text in texts {
        let (claim, value) =
            text.split_once('=').map_or((text.as_str(), None), |(claim, value)| (claim, Some(value.trim())));
        let claim = claim.trim();
        if claim.is_empty() || value == Some("") {
            return Err(invalid(
                "--require-claim",
                format!("{text:?}: expected CLAIM=VALUE, or CLAIM for any value"),
            ));
        }
        let value = value.map(str::to_owned);
        match all.iter_mut().find(|known| known.claim == claim) {
            Some(known) => known.values.extend(value),
            None => all.push(Requirement { claim: claim.to_owned(), values: Vec::from_iter(value) }),
        }
    }
    Ok(all)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_value_can_be_limited_to_one_issuer() {
        let issuers = ["https://a/", "https://b"].map(str::to_owned);
        let values = ["https://a/|azp=web", "https://b | client_id", "https://c/id=x|1"].map(str::to_owned);
        let selected = |issuer| select("--require-claim", &values, Some(issuer), &issuers).unwrap();
        assert_eq!(selected(&issuers[0]), ["azp=web", "https://c/id=x|1"]);
        assert_eq!(selected(&issuers[1]), ["client_id", "https://c/id=x|1"]);

        let mistyped = select("--audience", &["https://a|sync".to_owned()], issuers.first(), &issuers);
        assert!(mistyped.unwrap_err().to_string().contains("no --issuer is exactly https://a"));
    }
}
