//! Three voters and three nodes as child processes on loopback. Each logs to a file beside its
//! directory.

use std::collections::BTreeMap;
use std::os::unix::process::CommandExt as _;
use std::path::{Path, PathBuf};

use anyhow::{Context, bail, ensure};
use palisade_cli::TortureArgs;
use palisade_cluster::{Filter, Members, PrivateNetwork, Volume, own_command};
use palisade_sidecar::admin::{AdminAnswer, AdminChange, AdminClient, ChangeRequest, UserRequest};
use palisade_sidecar::client::{DataClient, DataClientConfig};
use palisade_sidecar::security::UserChange;
use palisade_workload::clients::LOGS;
use palisade_workload::target::{ADMIN_DEADLINE, Target, until};

use super::certificates::Certificates;

/// The indexes of the processes.
pub(super) const VOTERS: [usize; 3] = [0, 1, 2];
pub(super) const NODES: [usize; 3] = [3, 4, 5];
/// The node whose disk can hang and fill. The others use the disk under test directly.
pub(super) const ON_VOLUME: usize = 5;

/// Short enough for many faults a minute, and long enough for a slow disk.
const TIMINGS: &str = "lease=2s,node-silent=1s,election-min=250ms,election-max=400ms";

pub(super) struct Cluster {
    pub(super) members: Members,
    pub(super) admin: AdminClient,
    /// The disk of [`ON_VOLUME`], or the reason why it has none of its own.
    pub(super) volume: Result<Volume, String>,
    network: Option<PrivateNetwork>,
    certificates: Option<Certificates>,
}

impl Cluster {
    pub(super) fn start(
        directory: &Path,
        args: &TortureArgs,
        network: Option<PrivateNetwork>,
    ) -> anyhow::Result<Cluster> {
        let mut members = Members::on_loopback(directory, VOTERS.len(), NODES.len())?;
        let names: Vec<_> = members.iter().map(|member| member.name.as_str()).collect();
        let certificates =
            args.tls.then(|| Certificates::create(directory.join("tls"), &names)).transpose()?;
        members.add_node_flags(&["--shards", "1", "--unpinned", "--io", args.io.word()]);
        for member in members.iter_mut() {
            member.add_flags(&["--profile", "fast", "--timings", TIMINGS]);
            if let Some(certificates) = &certificates {
                certificates.add_flags(member);
            }
        }
        let admin = AdminClient::with_credentials(
            members.admin_urls(),
            certificates.as_ref().map(|it| it.operator.clone()).unwrap_or_default(),
        );
        let inside = network.as_ref().context("the run has no namespace of its own");
        let volume = inside.and_then(|it| Volume::mount(it, &members[ON_VOLUME].directory));
        let volume = volume.map_err(|error| format!("{error:#}"));
        let mut cluster = Cluster { members, admin, volume, network, certificates };
        VOTERS.into_iter().chain(NODES).try_for_each(|index| cluster.restart(index))?;
        Ok(cluster)
    }

    /// Starts a process that is not running.
    pub(super) fn restart(&mut self, index: usize) -> anyhow::Result<()> {
        let mut command = own_command()?;
        if self.network.is_some() {
            command.gid(PrivateNetwork::group_of(index));
        }
        self.members[index].start(command)
    }

    /// Kills the processes, and puts the files of the volume in its place.
    pub(super) fn end_and_keep_files(self) -> anyhow::Result<()> {
        drop(self.members);
        let Ok(volume) = self.volume else { return Ok(()) };
        let directory = volume.path().to_owned();
        let copied = volume.path().with_extension("copy");
        let copying = copy(&directory, &copied);
        drop(volume);
        let kept = copying.and_then(|()| std::fs::rename(&copied, &directory));
        kept.with_context(|| format!("keeping {}", directory.display()))
    }

    /// Asks for a node to own the first partition of each stream. The cluster may refuse that.
    pub(super) async fn move_partitions_to(&self, node: usize) -> anyhow::Result<()> {
        for stream in until(async || Ok(self.admin.streams(ADMIN_DEADLINE).await?)).await? {
            let partition = format!("{}/0", stream.name);
            let to = self.members[node].name.clone();
            let request = ChangeRequest::new(AdminChange::MovePartition {
                partition,
                to,
                expected_epoch: None,
            });
            until(async || Ok(self.admin.change(&request, ADMIN_DEADLINE).await?)).await?;
        }
        Ok(())
    }

    pub(super) fn can_cut(&self) -> bool {
        self.network.is_some()
    }

    /// Cuts one process off from the others, or none. Clients still reach it.
    pub(super) fn cut_off(&self, cut: Option<(Filter, usize)>) -> anyhow::Result<()> {
        let ports =
            |index: usize| [self.members[index].listen.port(), self.members[index].admin.port()];
        let network = self.network.as_ref().context("there is no private network")?;
        network
            .cut_off(cut.map(|(filter, index)| (filter, index, ports(index))), self.members.len())
    }

    /// With TLS, creates the clients' user, and waits until every node knows it.
    pub(super) async fn create_user(&self) -> anyhow::Result<()> {
        let Some(Certificates { user, client, .. }) = &self.certificates else { return Ok(()) };
        let request = UserRequest::new(UserChange::Create(user.clone()));
        until(async || match self.admin.change_user(&request, ADMIN_DEADLINE).await? {
            AdminAnswer::Admitted { .. } => Ok(()),
            AdminAnswer::Refused { reason, .. } if reason == "user_exists" => Ok(()),
            answer => bail!("the user was not created: {answer:?}"),
        })
        .await?;
        for address in NODES.map(|it| self.members[it].admin.to_string()) {
            let node = AdminClient::with_credentials(vec![address], client.clone());
            until(async || Ok(node.nodes(ADMIN_DEADLINE).await?)).await?;
        }
        Ok(())
    }

    /// Waits until all nodes have registered, and returns their names by id.
    pub(super) async fn node_names(&self) -> anyhow::Result<BTreeMap<u32, String>> {
        until(async || {
            let nodes = self.admin.nodes(ADMIN_DEADLINE).await?;
            ensure!(nodes.len() == NODES.len(), "only {} nodes have registered", nodes.len());
            Ok(nodes.into_iter().map(|node| (node.id, node.name)).collect())
        })
        .await
    }

    /// Returns how many partitions of the logs each node owns, by name.
    pub(super) async fn partitions_owned(&self) -> anyhow::Result<BTreeMap<String, usize>> {
        let partitions =
            until(async || Ok(self.admin.partitions(None, ADMIN_DEADLINE).await?)).await?;
        let mut counts = BTreeMap::new();
        let is_log = |name: &str| LOGS.iter().any(|(log, _)| name.starts_with(log));
        for owner in partitions.into_iter().filter(|it| is_log(&it.name)).filter_map(|it| it.owner)
        {
            *counts.entry(owner).or_default() += 1;
        }
        Ok(counts)
    }

    /// Returns the index of the voters' leader, if one is known.
    pub(super) async fn leader(&self) -> Option<usize> {
        let leader = self.admin.status(ADMIN_DEADLINE).await.ok()?.majority.leader?;
        self.members.iter().position(|member| member.name == leader)
    }
}

impl Target for Cluster {
    fn admin(&self) -> &AdminClient {
        &self.admin
    }

    fn new_client(&self) -> DataClient {
        DataClient::with_credentials(
            DataClientConfig::new(self.members.data_addresses()),
            self.certificates.as_ref().map(|it| it.client.clone()).unwrap_or_default(),
        )
    }

    fn new_operator_client(&self) -> DataClient {
        DataClient::with_credentials(
            DataClientConfig::new(self.members.data_addresses()),
            self.certificates.as_ref().map(|it| it.operator.clone()).unwrap_or_default(),
        )
    }

    fn names(&self) -> Vec<String> {
        self.members.iter().map(|member| member.name.clone()).collect()
    }

    fn check_running(&mut self) -> anyhow::Result<()> {
        self.members.iter_mut().try_for_each(|member| member.process.check_running())
    }
}

/// Copies a file or a directory tree.
pub(super) fn copy(from: &Path, to: &Path) -> std::io::Result<()> {
    for entry in walkdir::WalkDir::new(from) {
        let entry = entry?;
        let below = entry.path().strip_prefix(from).expect("the walk stays below its root");
        // Unlike `join`, this adds no slash to the name of a single file.
        let copy: PathBuf = to.iter().chain(below).collect();
        if entry.file_type().is_dir() {
            std::fs::create_dir(copy)?;
        } else {
            std::fs::copy(entry.path(), copy)?;
        }
    }
    Ok(())
}
