//! `palisade config`: shows and changes the cluster settings.

use comfy_table::presets::UTF8_FULL_CONDENSED;
use comfy_table::{ContentArrangement, Table};
use palisade_cli::{ConfigCommand, ConfigGetArgs, ConfigSetArgs};
use palisade_process::outcome::Outcome;
use palisade_process::quantities::{parse_bytes, parse_duration};
use palisade_sidecar::admin::{AdminChange, ConfigEntry};
use palisade_sidecar_metadata::state::SETTINGS;

use super::{classify, not_found, show, submit_and_print, terminal_size};

/// The width of the settings table when the output is not a terminal.
const WIDTH: u16 = 100;

pub(crate) async fn run(command: &ConfigCommand, json: bool) -> anyhow::Result<Outcome> {
    match command {
        ConfigCommand::Get(args) => get(args, json).await,
        ConfigCommand::Set(args) => set(args, json).await,
    }
}

async fn get(args: &ConfigGetArgs, json: bool) -> anyhow::Result<Outcome> {
    let settings = args.admin.client()?.config(args.admin.deadline).await.map_err(classify)?;
    if let Some(key) = &args.key {
        let setting = settings.into_iter().find(|setting| setting.key == *key);
        let setting = setting.ok_or_else(|| not_found("setting", key))?;
        return show(&setting, json, |setting| format!("{}\n", effective_value(setting)));
    }
    show(&settings, json, |settings| {
        let mut table = Table::new();
        table.load_preset(UTF8_FULL_CONDENSED).set_content_arrangement(ContentArrangement::Dynamic);
        table.set_width(terminal_size().map_or(WIDTH, |(columns, _rows)| columns));
        table.set_header(["setting", "value", "version", "description"]);
        for setting in settings {
            let default = if setting.value.is_none() { " (default)" } else { "" };
            let value = format!("{}{default}", effective_value(setting)).trim_start().to_owned();
            let version = setting.version.to_string();
            table.add_row([&setting.key, &value, &version, &setting.help]);
        }
        format!("{table}\n")
    })
}

fn effective_value(setting: &ConfigEntry) -> &str {
    setting.value.as_deref().unwrap_or(&setting.default)
}

async fn set(args: &ConfigSetArgs, json: bool) -> anyhow::Result<Outcome> {
    let change = AdminChange::SetConfig {
        key: args.key.clone(),
        value: normalised(&args.key, &args.value),
        expected_version: args.expected_version,
    };
    submit_and_print(change, &args.change, json).await
}

/// Rewrites a duration as whole seconds or milliseconds, and a size as bytes. The voters accept no
/// other form, and what they accept must not differ between builds. Other values are passed on for
/// the voters to validate.
fn normalised(key: &str, value: &str) -> String {
    let takes =
        |what| SETTINGS.iter().any(|setting| setting.key == key && setting.rule.starts_with(what));
    if takes("a size") {
        return parse_bytes(value).map_or_else(|_| value.to_owned(), |bytes| bytes.to_string());
    }
    let is_time = takes("a time");
    let is_millis = value.strip_suffix("ms").is_some_and(|number| number.parse::<u64>().is_ok());
    match parse_duration(value).ok().filter(|_| is_time && !is_millis) {
        Some(time) if time.subsec_millis() == 0 => format!("{}s", time.as_secs()),
        Some(time) => format!("{}ms", time.as_millis()),
        None => value.to_owned(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_times_and_sizes_are_rewritten() {
        assert_eq!(normalised("default.retention.bytes", "2k"), "2048");
        assert_eq!(normalised("owners.return", "1h30m"), "5400s");
        assert_eq!(normalised("canary.interval", "1.5 s"), "1500ms");
        for (key, value) in [
            ("canary.interval", "2000ms"),
            ("owners.return", "never"),
            ("voters.maintenance", "1h"),
        ] {
            assert_eq!(normalised(key, value), value);
        }
    }
}
