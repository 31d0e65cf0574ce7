//! The part of `palisade status` that says which further failures the streams survive.

use std::collections::BTreeMap;

use palisade_process::quantities::counted;
use palisade_sidecar::types::Tolerance;

const NAMES_MAX: usize = 5;

/// Prints one line for all streams with the same tolerance.
pub(crate) fn tolerance_page(streams: &[Tolerance]) -> String {
    let mut alike = BTreeMap::<_, Vec<&Tolerance>>::new();
    streams.iter().for_each(|it| {
        alike.entry((it.nodes, it.hosts, it.racks, &it.not_in_sync)).or_default().push(it)
    });
    let mut page = if alike.is_empty() { String::new() } else { "survives:\n".to_owned() };
    for streams in alike.values() {
        let names: Vec<_> = streams.iter().take(NAMES_MAX).map(|it| it.stream.as_str()).collect();
        let more = if streams.len() > NAMES_MAX { " and more" } else { "" };
        page += &format!("  {}: {}{more}\n", describe(streams[0]), names.join(", "));
    }
    page
}

pub(crate) fn describe(survives: &Tolerance) -> String {
    let [nodes, hosts, racks] =
        [(survives.nodes, "node"), (survives.hosts, "host"), (survives.racks, "rack")]
            .map(|(count, kind)| counted(count, kind));
    let survived = match survives {
        Tolerance { nodes: 0, .. } => "no further failure".to_owned(),
        Tolerance { hosts: 0, .. } => format!("the loss of {nodes}, but not of a host"),
        Tolerance { racks: 0, .. } => format!("the loss of {nodes} or {hosts}, but not of a rack"),
        _ => format!("the loss of {nodes}, {hosts} or {racks}"),
    };
    if survives.not_in_sync.is_empty() {
        survived
    } else {
        format!("{survived} ({} not in sync)", survives.not_in_sync.join(", "))
    }
}
