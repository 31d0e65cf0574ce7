//! `palisade user`: lists and changes users. A token is made here, and only its hashes are sent.

use std::path::Path;

use anyhow::Context;
use comfy_table::Table;
use comfy_table::presets::UTF8_FULL_CONDENSED;
use palisade_cli::{ChangeArgs, RightsArgs, UserCommand};
use palisade_process::outcome::{Outcome, UsageError};
use palisade_sidecar::admin::{AdminAnswer, UserEntry, UserRequest};
use palisade_sidecar::security::{Rights, Token, User, UserChange};
use palisade_sidecar::types::OperationId;

use super::{classify, print_answer, show};
use crate::new_file::{NewFile, SECRET};

pub(crate) async fn run(command: &UserCommand, json: bool) -> anyhow::Result<Outcome> {
    let generate = |name| Token::generate(name).map_err(|error| UsageError(error.to_string()));
    let answer = match command {
        UserCommand::List(args) => {
            let users = args.client()?.users(args.deadline).await.map_err(classify)?;
            if users.iter().any(|user| user.is_paused) {
                eprintln!(
                    "these users are paused after a metadata recovery; see `palisade doctor`"
                );
            }
            return show(&users, json, |users| table(users));
        }
        UserCommand::Create { name, save_token, reuse_name, rights, change } => {
            let create = if *reuse_name { UserChange::Recreate } else { UserChange::Create };
            if let Some(path) = save_token {
                let token = generate(name)?;
                let user = User::new(name, rights_of(rights), Some(token.verifier()));
                submit_with_token(create(user), (&token, path), change).await
            } else {
                submit(create(User::new(name, rights_of(rights), None)), change).await
            }
        }
        UserCommand::NewToken { name, save_token, change } => {
            let token = generate(name)?;
            let replace = UserChange::SetToken { name: name.clone(), verifier: token.verifier() };
            submit_with_token(replace, (&token, save_token), change).await
        }
        UserCommand::SetRights { name, rights, change } => {
            submit(UserChange::SetRights { name: name.clone(), rights: rights_of(rights) }, change)
                .await
        }
        UserCommand::Delete { name, change } => {
            submit(UserChange::Delete { name: name.clone() }, change).await
        }
        UserCommand::Confirm { without, change } => {
            submit(UserChange::Confirm { without: without.clone() }, change).await
        }
    };
    print_answer(&answer?, json)
}

async fn submit(change: UserChange, args: &ChangeArgs) -> anyhow::Result<AdminAnswer> {
    let mut request = UserRequest::new(change);
    (request.dry_run, request.operation_id) = (args.dry_run, args.operation_id.map(OperationId));
    args.admin.client()?.change_user(&request, args.admin.deadline).await.map_err(classify)
}

/// Saves the token first, so that the cluster never accepts a token that nobody has. The file stays
/// if the outcome is unknown.
async fn submit_with_token(
    change: UserChange,
    (token, path): (&Token, &Path),
    args: &ChangeArgs,
) -> anyhow::Result<AdminAnswer> {
    NewFile::prepare(path, &format!("{}\n", token.expose()), SECRET)?.publish(false)?;
    let answer = submit(change, args).await;
    match answer {
        Ok(AdminAnswer::Admitted { dry_run: false, .. } | AdminAnswer::Unknown { .. }) => {
            eprintln!("saved the token in {}", path.display());
        }
        _ => std::fs::remove_file(path).with_context(|| format!("removing {}", path.display()))?,
    }
    answer
}

fn rights_of(args: &RightsArgs) -> Rights {
    let mut rights = Rights::default();
    (rights.admin, rights.status) = (args.administer, args.status);
    (rights.produce, rights.consume) = (args.produce.clone(), args.consume.clone());
    rights
}

fn table(users: &[UserEntry]) -> String {
    let mut table = Table::new();
    table.load_preset(UTF8_FULL_CONDENSED);
    table.set_header(["user", "token", "administer", "status", "produce", "consume"]);
    for UserEntry { name, rights, has_token, .. } in users {
        let [token, admin, status] =
            [*has_token, rights.admin, rights.status].map(|has| if has { "yes" } else { "" });
        table.add_row([
            name,
            token,
            admin,
            status,
            &rights.produce.join(","),
            &rights.consume.join(","),
        ]);
    }
    format!("{table}\n")
}
