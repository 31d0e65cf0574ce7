//! The voters and nodes of one cluster.

use std::net::SocketAddr;
use std::ops::{Deref, DerefMut};
use std::path::Path;

use anyhow::Context;

use crate::{Member, Role, free_address};

/// The voters `v1`, `v2` and so on, followed by the nodes `n1`, `n2` and so on. Each has a
/// directory with its name. Dropping this kills their processes.
#[derive(Debug)]
pub struct Members {
    members: Vec<Member>,
    voters: usize,
}

impl Members {
    /// Chooses free loopback ports. Starts nothing.
    pub fn on_loopback(directory: &Path, voters: usize, nodes: usize) -> anyhow::Result<Members> {
        Members::new(directory, voters, nodes, |_name| Ok([free_address()?, free_address()?]))
    }

    /// `addresses_of` returns the main address and the admin address of the member with a name.
    pub fn new(
        directory: &Path,
        voters: usize,
        nodes: usize,
        mut addresses_of: impl FnMut(&str) -> anyhow::Result<[SocketAddr; 2]>,
    ) -> anyhow::Result<Members> {
        let names = (1..=voters).map(|number| (Role::Voter, format!("v{number}")));
        let names = names.chain((1..=nodes).map(|number| (Role::Node, format!("n{number}"))));
        let mut all = Members { members: Vec::new(), voters };
        for (role, name) in names {
            all.members.push(Member::new(role, &name, directory.join(&name), addresses_of(&name)?));
        }
        let peers = all.voters().iter().map(|voter| (voter.name.clone(), voter.listen.to_string()));
        all.set_peers(&peers.collect::<Vec<_>>());
        Ok(all)
    }

    /// Sets the names and addresses at which all members look for the voters.
    pub fn set_peers(&mut self, peers: &[(String, String)]) {
        self.iter_mut().for_each(|member| member.peers = peers.to_vec());
    }

    pub fn set_environment(&mut self, name: &str, value: &str) {
        for member in self.iter_mut() {
            member.environment.insert(name.to_owned(), value.to_owned());
        }
    }

    pub fn add_node_flags(&mut self, flags: &[&str]) {
        self.nodes_mut().iter_mut().for_each(|node| node.add_flags(flags));
    }

    pub fn voters(&self) -> &[Member] {
        &self.members[..self.voters]
    }

    pub fn nodes(&self) -> &[Member] {
        &self.members[self.voters..]
    }

    pub fn nodes_mut(&mut self) -> &mut [Member] {
        &mut self.members[self.voters..]
    }

    pub fn named(&self, name: &str) -> anyhow::Result<&Member> {
        self.iter().find(|it| it.name == name).with_context(|| format!("there is no {name}"))
    }

    pub fn named_mut(&mut self, name: &str) -> anyhow::Result<&mut Member> {
        self.iter_mut().find(|it| it.name == name).with_context(|| format!("there is no {name}"))
    }

    pub fn listening_at(&mut self, address: &str) -> anyhow::Result<&mut Member> {
        let found = self.iter_mut().find(|it| it.listen.to_string() == address);
        found.with_context(|| format!("no member listens at {address}"))
    }

    /// Returns the URLs of the voters' admin APIs.
    pub fn admin_urls(&self) -> Vec<String> {
        self.voters().iter().map(Member::admin_url).collect()
    }

    /// Returns the addresses of the nodes' data ports.
    pub fn data_addresses(&self) -> Vec<String> {
        self.nodes().iter().map(|node| node.listen.to_string()).collect()
    }
}

impl Deref for Members {
    type Target = [Member];

    fn deref(&self) -> &[Member] {
        &self.members
    }
}

impl DerefMut for Members {
    fn deref_mut(&mut self) -> &mut [Member] {
        &mut self.members
    }
}
