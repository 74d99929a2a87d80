//! Configures a kit for the type that a process has described.

use std::time::Duration;

use crdt::testkit::{ByOps, Kit, Model, Reload, Subject};

use super::description::{Description, Links, Options};
use super::program::{Program, SecondBuild, in_second_build};
use super::replica::{OpBased, Replica};
use super::value::Value;
use super::{probe, pure, running, standard};

pub(super) fn subject(description: &Description, shrink_time: Duration) -> Subject {
    if probe::takes_only_integers(description) {
        standard::write_only_integers();
        eprintln!("note: {} fails on a string as a value, so it gets only integers", description.name());
    }
    if !description.has("edit") {
        return configure(Kit::<ByOps<OpBased>>::new().ops(), description, shrink_time);
    }
    let Options { causal, once, canonical, .. } = description.options();
    let mut kit = Kit::<Replica>::new();
    if description.has("version") {
        kit = kit.deltas();
    }
    if description.has("combine_deltas") {
        kit = kit.combine_deltas();
    }
    if description.has("combine_ops") {
        kit = kit.combine_ops();
    }
    if description.has("prepare") {
        kit = kit.ops_with(causal, once);
    }
    if description.has("encode") {
        kit = kit.codec_with(canonical);
    }
    if description.has("spec") {
        kit = kit.spec();
    }
    configure(kit, description, shrink_time)
}

fn configure<T>(mut kit: Kit<T>, description: &Description, shrink_time: Duration) -> Subject
where
    T: Model<Command = Value, View = Value> + Reload + 'static,
{
    let Options {
        replicas, steps, true_clocks, buffers, thorough, nondeterministic, topology, repairs, ..
    } = description.options();
    kit = kit.situations(description.situations()).shrink_for(shrink_time);
    if description.is_running() {
        kit = kit.running().flush_with(running::finish);
        if thorough {
            kit = kit.thorough();
        }
    } else if !description.has("encode") {
        // The kit looks into encoded states, so they cannot be placeholders.
        kit = kit.rehearse(pure::rehearse);
    }
    if let Some(semantics) = description.semantics() {
        // During a rehearsal the values have no text yet.
        kit = kit.semantics(
            semantics,
            |command| command.text().map(standard::action),
            |view| view.text().map(standard::shown),
        );
    }
    if description.allows_interleaving() {
        kit = kit.allow_interleaving();
    }
    if description.has("save") {
        kit = kit.reload();
    }
    if description.has("reborn") {
        kit = kit.rollback();
    }
    if nondeterministic {
        kit = kit.nondeterministic();
    }
    if true_clocks {
        kit = kit.true_clocks();
    }
    if Program::get().second() == Some(SecondBuild::Control) {
        kit = kit.against(in_second_build);
    }
    if topology == Links::Star {
        kit = kit.star();
    }
    if repairs {
        kit = kit.repairs();
    }
    if let Some(buffers) = buffers {
        kit = kit.buffers(buffers);
    }
    if let Some((least, most)) = replicas {
        kit = kit.replicas(least..=most);
    }
    if let Some(steps) = steps {
        kit = kit.steps(steps.into());
    }
    Subject::new(description.name().leak(), "a type in another process", kit)
}
