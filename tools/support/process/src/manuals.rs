//! Writes a binary's man pages and shell completions, from the definition of its command line.

use std::fs;
use std::path::Path;

use anyhow::Context;
use clap::Command;
use clap_complete::Shell;

use crate::outcome::Outcome;

/// Where Debian's shells look for completions, below `/usr/share`.
const COMPLETIONS: [(Shell, &str, &str, &str); 3] = [
    (Shell::Bash, "bash-completion/completions", "", ""),
    (Shell::Zsh, "zsh/vendor-completions", "_", ""),
    (Shell::Fish, "fish/vendor_completions.d", "", ".fish"),
];

/// Writes one man page for each subcommand, and the completions. `share` has the layout of
/// `/usr/share`.
pub fn write(mut command: Command, share: &Path) -> anyhow::Result<Outcome> {
    let name = command.get_name().to_owned();
    let mut write_all = || {
        let pages = share.join("man/man1");
        fs::create_dir_all(&pages)?;
        clap_mangen::generate_to(command.clone(), &pages)?;
        for (shell, directory, prefix, suffix) in COMPLETIONS {
            let mut script = Vec::new();
            clap_complete::generate(shell, &mut command, &name, &mut script);
            fs::create_dir_all(share.join(directory))?;
            fs::write(share.join(directory).join(format!("{prefix}{name}{suffix}")), script)?;
        }
        std::io::Result::Ok(Outcome::Done)
    };
    write_all().with_context(|| format!("writing to {}", share.display()))
}
