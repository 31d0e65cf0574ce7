//! Expands the home directory in paths that a shell has not expanded, such as those in a
//! configuration file, a systemd unit or `--flag=~/path`.

use std::any::TypeId;
use std::path::{Component, Path, PathBuf};

use clap::Command;
use clap::builder::{PathBufValueParser, TypedValueParser};

/// Makes every path argument of `command` and its subcommands go through [`expand_home`].
pub fn expand_path_arguments(command: Command) -> Command {
    let command = command.mut_args(|argument| {
        if argument.get_value_parser().type_id() == TypeId::of::<PathBuf>() {
            argument.value_parser(PathBufValueParser::new().try_map(expand_home))
        } else {
            argument
        }
    });
    command.mut_subcommands(expand_path_arguments)
}

/// Replaces a leading `~`, `$HOME` or `${HOME}` with the home directory. Refuses `~user` and other
/// variables, which would otherwise become the name of a new directory.
pub fn expand_home(path: PathBuf) -> Result<PathBuf, String> {
    if path.as_os_str().is_empty() {
        return Err("the path is empty".to_owned());
    }
    let Some(expanded) = expand(&path, std::env::home_dir().as_deref()) else { return Ok(path) };
    // There may already be data under the literal name. Ignoring it would look like a lost disk.
    if path.exists() {
        print_to_stderr!(
            "palisade: {0} exists literally in the current directory, so it is not expanded; write \
             ./{0} to silence this warning",
            path.display()
        );
        return Ok(path);
    }
    expanded
}

/// Returns `None` if there is nothing to expand.
fn expand(path: &Path, home: Option<&Path>) -> Option<Result<PathBuf, String>> {
    let mut components = path.components();
    let Component::Normal(first) = components.next()? else { return None };
    let first = first.to_str().filter(|first| first.starts_with(['~', '$']))?;
    Some(match (first, home) {
        ("~" | "$HOME" | "${HOME}", Some(home)) => Ok(home.join(components.as_path())),
        _ => Err(format!(
            "{first} cannot be expanded; write the full path, or ./{} if that is the name",
            path.display()
        )),
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_leading_home_is_expanded() {
        let expanded = |path| expand(Path::new(path), Some(Path::new("/home/op")));

        for path in ["~/data", "$HOME/data", "${HOME}/data"] {
            assert_eq!(expanded(path), Some(Ok("/home/op/data".into())));
        }
        for path in ["data", "/srv/~/data", "./~/data", "data~", "-", ""] {
            assert_eq!(expanded(path), None);
        }
        for path in ["~other/data", "$STATE/data"] {
            assert!(expanded(path).unwrap().unwrap_err().contains("full path"));
        }
        assert!(expand(Path::new("~/data"), None).unwrap().is_err());
    }

    #[test]
    fn empty_path_is_refused() {
        assert_eq!(expand_home(PathBuf::new()).unwrap_err(), "the path is empty");
    }
}
