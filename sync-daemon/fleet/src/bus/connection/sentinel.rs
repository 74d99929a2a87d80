//! Asks the sentinels of a URL which server is the primary.

use futures_util::future::join_all;
use redis::Value;

use super::{Address, Dialer, Fault, field, text};

impl Dialer {
    pub(in crate::bus) fn has_sentinels(&self) -> bool {
        self.url.service().is_some()
    }

    /// Asks all sentinels, because one that is cut off from the others still names the old primary.
    pub(in crate::bus) async fn ask_sentinels(&self) -> Result<Address, Fault> {
        let sentinels = self.seeds();
        let answers = join_all(sentinels.iter().map(|sentinel| self.ask_sentinel(sentinel))).await;
        if let Some(primary) = elect(&Vec::from_iter(answers.iter().flatten())) {
            return Ok(primary.clone());
        }
        let faults =
            answers.into_iter().zip(&sentinels).filter_map(|(answer, at)| Some(answer.err()?.at(at)));
        Err(faults.max_by_key(Fault::is_permanent).unwrap_or_else(|| Fault::temporary("it has no address")))
    }

    /// The number of the last failover that a sentinel knows of, and the primary since then.
    async fn ask_sentinel(&self, sentinel: &Address) -> Result<(u64, Address), Fault> {
        let service = self.url.service().unwrap_or_default();
        let question = |name: &str| redis::cmd("SENTINEL").arg(name).arg(service).clone();
        let mut connection = self.reach(sentinel).await?;
        if let Some(login) = self.url.sentinel_login() {
            connection.log_in(login).await?;
        }
        let mut state = connection.ask(&question("MASTER")).await?;
        // Sentinels have no password, or often that of their servers.
        if let Some(login) = self.url.login()
            && matches!(&state, Value::ServerError(error) if error.code() == "NOAUTH")
        {
            connection.log_in(login).await.map_err(|_| needs_password())?;
            state = connection.ask(&question("MASTER")).await?;
        }
        let epoch = field(&checked(state, service)?, "config-epoch").and_then(|epoch| epoch.parse().ok());
        // During a failover, the first reply has the new number but still the old address.
        let reply = checked(connection.ask(&question("GET-MASTER-ADDR-BY-NAME")).await?, service)?;
        let primary = address(&reply).ok_or_else(|| Fault::temporary("the sentinel has named no primary"))?;
        Ok((epoch.unwrap_or_default(), primary))
    }
}

/// The sentinels that know of the latest failover count. Among those, the majority decides.
fn elect<'a, A: Ord>(answers: &[&'a (u64, A)]) -> Option<&'a A> {
    let votes = |answer| answers.iter().filter(|other| **other == answer).count();
    // The address breaks a tie, so that all members choose the same server.
    let ranked = answers.iter().map(|answer| (answer.0, votes(*answer), &answer.1));
    ranked.max().map(|(.., primary)| primary)
}

fn checked(reply: Value, service: &str) -> Result<Value, Fault> {
    let Value::ServerError(error) = reply else { return Ok(reply) };
    let details = error.details().unwrap_or_default();
    Err(if error.code() == "NOAUTH" {
        needs_password()
    } else if details.starts_with("No such master") {
        Fault::permanent(format!("the sentinel knows no primary with the name {service}"))
    } else if details.starts_with("unknown command") {
        Fault::permanent("the server is not a sentinel; write redis://")
    } else {
        error.into()
    })
}

fn needs_password() -> Fault {
    Fault::permanent("the sentinel requires a password; add sentinel_password to the URL")
}

fn address(reply: &Value) -> Option<Address> {
    let [host, port] = reply.as_sequence()? else { return None };
    Some(Address { host: text(host)?, port: text(port)?.parse().ok()? })
}

#[cfg(test)]
mod tests {
    use super::elect;

    #[test]
    fn one_sentinel_outvotes_two_only_with_a_later_failover() {
        assert_eq!(elect(&[&(0, "a"), &(0, "b"), &(0, "a")]), Some(&"a"));
        assert_eq!(elect(&[&(0, "b"), &(1, "a"), &(0, "b")]), Some(&"a"));
    }
}
