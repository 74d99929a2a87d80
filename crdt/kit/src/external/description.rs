//! [`Description`]: what a process says about its type.

use crdt::testkit::semantics::Semantics;
use serde::Deserialize;

use super::json::printable;

const ALWAYS: &[&str] = &["create", "view"];
const STATES: &[&str] = &["edit", "merge"];
const DELTAS: &[&str] = &["version", "delta_since", "apply_delta"];
const OPS: &[&str] = &["prepare", "effect"];
const CODEC: &[&str] = &["encode", "decode"];
const OPTIONAL: &[&str] = &["command", "invariant", "reborn", "spec", "internals"];

const EXPORTS: &[&str] = &["export_state", "merge_state"];
const FILES: &[&str] = &["save", "load"];
const PACKS: &[&str] = &["pack", "unpack"];
const RUNNING_ALWAYS: &[&str] = &["create", "view", "drop"];
const RUNNING_OPTIONAL: &[&str] = &["combine_deltas", "combine_ops", "fingerprint"];

const LIVE: &[&str] = &["start", "edit", "view"];
const CONNECTIONS: &[&str] = &["disconnect", "reconnect"];
const VIEWS: &[&str] = &["close_view", "open_view"];
const LIVE_OPTIONAL: &[&str] = &["command", "kill", "saved"];

/// The result of `describe`.
#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct Description {
    #[serde(default)]
    name: String,
    protocol: Option<u32>,
    functions: Vec<String>,
    /// The name of a ready-made specification.
    spec: Option<String>,
    #[serde(skip)]
    semantics: Option<Semantics>,
    #[serde(default)]
    situations: Vec<String>,
    #[serde(default)]
    options: Options,
}

/// The settings of the kit.
#[derive(Clone, Copy, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub(super) struct Options {
    pub(super) replicas: Option<(u8, u8)>,
    pub(super) steps: Option<u16>,
    pub(super) true_clocks: bool,
    pub(super) causal: bool,
    pub(super) once: bool,
    pub(super) canonical: bool,
    pub(super) buffers: Option<bool>,
    pub(super) thorough: bool,
    pub(super) nondeterministic: bool,
    pub(super) topology: Links,
    pub(super) repairs: bool,
    interleaving: Option<bool>,
    pub(super) new_device: bool,
    pub(super) must_report_saved: bool,
}

/// Which replicas exchange edits.
#[derive(Clone, Copy, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "lowercase")]
pub(super) enum Links {
    Any,
    Star,
}

impl Default for Options {
    fn default() -> Self {
        Options {
            replicas: None,
            steps: None,
            true_clocks: false,
            causal: true,
            once: false,
            canonical: true,
            buffers: None,
            nondeterministic: false,
            thorough: false,
            topology: Links::Any,
            repairs: false,
            interleaving: None,
            new_device: true,
            must_report_saved: false,
        }
    }
}

impl Description {
    pub(super) fn parse(json: &str, is_live: bool) -> Result<Self, String> {
        let mut description: Self = serde_json::from_str(json)
            .map_err(|error| format!("its description is invalid: {}", printable(&error.to_string())))?;
        if let Some(protocol) = description.protocol.filter(|protocol| !(1..=2).contains(protocol)) {
            return Err(format!("it speaks protocol {protocol}, and this kit speaks 1 and 2"));
        }
        description.semantics = description.spec.as_deref().map(Semantics::named).transpose()?;
        description.check_functions(is_live)?;
        description.check_spec()?;
        description.check_options()?;
        Ok(description)
    }

    fn check_functions(&self, is_live: bool) -> Result<(), String> {
        let (groups, optional) = if is_live {
            (&[LIVE, CONNECTIONS, VIEWS][..], LIVE_OPTIONAL.to_vec())
        } else if self.is_running() {
            let groups = &[RUNNING_ALWAYS, STATES, EXPORTS, DELTAS, OPS, CODEC, FILES, PACKS];
            (&groups[..], [OPTIONAL, RUNNING_OPTIONAL].concat())
        } else {
            (&[ALWAYS, STATES, DELTAS, OPS, CODEC][..], OPTIONAL.to_vec())
        };
        let known = [groups.concat(), optional].concat();
        if let Some(unknown) = self.functions.iter().find(|function| !known.contains(&function.as_str())) {
            return Err(format!("the function {unknown:?} is not one of {}", known.join(", ")));
        }
        let has = |function: &str| self.has(function) || function == "merge" && self.has("merge_state");
        let uses = |group: &[&str]| group.iter().any(|function| has(function));
        for &group in groups {
            let is_implied = match group {
                STATES => !uses(OPS) || uses(DELTAS) || uses(CODEC) || uses(&["spec", "combine_ops"]),
                DELTAS => has("combine_deltas"),
                OPS => has("combine_ops"),
                _ => group == groups[0],
            };
            let is_needed = is_implied || uses(group);
            if let Some(missing) = group.iter().find(|function| is_needed && !has(function)) {
                return Err(format!(
                    "its type has no function `{missing}`; it needs all of {}",
                    group.join(", ")
                ));
            }
        }
        Ok(())
    }

    fn check_spec(&self) -> Result<(), String> {
        match self.semantics {
            None if !self.has("command") => {
                Err("its type needs a function `command`, or the name of a `spec`".to_owned())
            }
            Some(semantics @ (Semantics::List | Semantics::Text)) if self.has("command") => Err(format!(
                "remove `command`: for the specification {semantics}, the kit chooses commands whose values all differ"
            )),
            _ => Ok(()),
        }
    }

    fn check_options(&self) -> Result<(), String> {
        let Options { replicas, steps, causal, .. } = self.options;
        let error = if replicas.is_some_and(|(least, most)| least < 2 || most > 8 || least > most) {
            "the option `replicas` must be the least and the greatest number of replicas, from 2 to 8"
        } else if steps.is_some_and(|steps| !(1..=256).contains(&steps)) {
            "the option `steps` must be between 1 and 256"
        } else if !causal && !self.has("merge") && !self.has("merge_state") {
            "operations can only be delivered out of causal order if the type also has `edit` and `merge`"
        } else if self.options.repairs && !self.has("merge") && !self.has("merge_state") {
            "no operation carries a repair, so the option `repairs` needs a type with `edit` and `merge`"
        } else if self.options.must_report_saved && !self.has("saved") {
            "the option `must_report_saved` needs a live system with the function `saved`"
        } else if self.situations.iter().any(|name| name.contains(char::is_control)) {
            "the name of a situation has a control character"
        } else {
            return Ok(());
        };
        Err(error.to_owned())
    }

    /// Leaves out the functions that a second build lacks, and checks that the rest suffice.
    pub(super) fn share_with(&mut self, second: &Description, is_mixed: bool) -> Result<(), String> {
        let are_running = self.is_running() && second.is_running();
        if !is_mixed && !are_running {
            return Err("both need a current adapter, or protocol 2".to_owned());
        }
        if is_mixed && !(self.has("pack") && second.has("pack")) {
            return Err("both need a current adapter, or protocol 2 with `pack` and `unpack`".to_owned());
        }
        if is_mixed && self.has("edit") && !(self.has("export_state") && second.has("export_state")) {
            return Err("they need `export_state` and `merge_state`".to_owned());
        }
        let flag = if is_mixed { "--with" } else { "--against" };
        for function in self.functions.extract_if(.., |function| !second.has(function)) {
            eprintln!("note: the build after {flag} has no `{function}`, so neither build uses it");
        }
        self.check_functions(false)?;
        self.check_spec()
    }

    pub(super) fn is_running(&self) -> bool {
        self.protocol == Some(2)
    }

    /// Lists are often ordered by fractional indexes, which interleave. In a text that would garble words.
    pub(super) fn allows_interleaving(&self) -> bool {
        self.options.interleaving.unwrap_or(self.semantics == Some(Semantics::List))
    }

    /// A name that is safe as an argument, in a file name and on a terminal.
    pub(super) fn name(&self) -> String {
        let name =
            String::from_iter(self.name.chars().take(64).map(|c| if c.is_alphanumeric() { c } else { '_' }));
        if ["", "all", "gallery"].contains(&name.as_str()) { "external".to_owned() } else { name }
    }

    pub(super) fn has(&self, function: &str) -> bool {
        self.functions.iter().any(|offered| offered == function)
    }

    pub(super) fn semantics(&self) -> Option<Semantics> {
        self.semantics
    }

    pub(super) fn situations(&self) -> &[String] {
        &self.situations
    }

    pub(super) fn options(&self) -> Options {
        self.options
    }
}
