//! The network of one test. Each process gets a network namespace on a private bridge. Without the
//! permission for that, all processes share loopback.
//!
//! The test's thread joins the bridge too, so it and its child processes can reach every process.
//! Names, addresses and ports are the same in every test and are invisible from outside. Dropping
//! the network removes everything. The next test removes whatever a killed test left behind.

use std::collections::BTreeMap;
use std::fs::{self, File};
use std::net::{Ipv4Addr, SocketAddr};
use std::os::fd::AsFd;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::sync::atomic::{AtomicU32, Ordering};

use palisade_cluster::free_address;
use rustix::thread::{LinkNameSpaceType, move_into_link_name_space};

/// The directory with each namespace's hosts file. Source: ip-netns(8).
const NAMES: &str = "/etc/netns";
/// The prefix of the tests' namespace names. The test's process ID follows it.
const PREFIX: &str = "palisade-";

/// The virtual hosts that the processes of one test run on.
pub struct Network {
    kind: Kind,
    /// The number of each host, starting at 1. The test itself is 0.
    places: BTreeMap<String, u8>,
}

enum Kind {
    Bridge(Bridge),
    Loopback { reason: String },
}

struct Bridge {
    /// The namespace of the bridge, which the test's thread joins.
    name: String,
    /// The original namespace of the test's thread.
    home: File,
}

impl Network {
    /// Creates the bridge if that is permitted. Otherwise, prints the reason and uses loopback.
    pub fn new() -> Network {
        let kind = match Bridge::new() {
            Ok(bridge) => Kind::Bridge(bridge),
            Err(reason) => {
                eprintln!("no private network: {reason}; processes share loopback");
                Kind::Loopback { reason }
            }
        };
        Network { kind, places: BTreeMap::new() }
    }

    /// Returns whether links can be cut and host names set. If not, reports `what` as skipped. As
    /// root with `CI=true` it panics instead, because a skip in a green run would go unnoticed.
    pub fn can_cut_or_skips(&self, what: &str) -> bool {
        let tried = match &self.kind {
            // `nft` may be installed even though the kernel lacks nftables.
            Kind::Bridge(bridge) => filter(&bridge.name, 0, "accept"),
            Kind::Loopback { reason } => Err(reason.clone()),
        };
        let Err(reason) = tried else { return true };
        let is_ci = std::env::var("CI").is_ok_and(|value| value == "true");
        let is_required = is_ci && rustix::process::geteuid().is_root();
        assert!(!is_required, "{what}: CI needs network namespaces and nft: {reason}");
        palisade_test_host::skipped(&format!("{what}: {reason}"));
        false
    }

    /// Adds a host for one process, and returns two free addresses on it.
    pub fn add(&mut self, place: &str) -> [SocketAddr; 2] {
        let number = u8::try_from(self.places.len() + 1).unwrap();
        self.places.insert(place.to_owned(), number);
        match &self.kind {
            Kind::Bridge(bridge) => {
                bridge.add(place, number);
                [7001, 7002].map(|port| SocketAddr::from((address_of(number), port)))
            }
            Kind::Loopback { .. } => [(); 2].map(|()| free_address().unwrap()),
        }
    }

    /// Returns the address at which the processes can reach the test.
    pub fn own_host(&self) -> Ipv4Addr {
        match self.kind {
            Kind::Bridge(_) => address_of(100),
            Kind::Loopback { .. } => Ipv4Addr::LOCALHOST,
        }
    }

    /// Builds a command that runs `program` on a host and is killed when the test exits.
    pub fn command_at(&self, place: &str, program: &str) -> Command {
        let mut command = match &self.kind {
            Kind::Bridge(bridge) => {
                let mut command = Command::new("ip");
                command.args(["netns", "exec", &bridge.space_of(place), "setpriv"]);
                command
            }
            Kind::Loopback { .. } => Command::new("setpriv"),
        };
        command.args(["--pdeathsig", "KILL", program]);
        command
    }

    /// Drops all packets from `from` to `to`. The other direction is unaffected.
    pub fn cut_one_way(&self, from: &str, to: &str) {
        filter(&self.bridge().space_of(to), self.places[from], "drop").unwrap();
    }

    /// Drops all packets between two hosts, in both directions.
    pub fn cut(&self, one: &str, other: &str) {
        self.cut_one_way(one, other);
        self.cut_one_way(other, one);
    }

    /// Restores both directions between two hosts.
    pub fn restore_link(&self, one: &str, other: &str) {
        for (from, to) in [(one, other), (other, one)] {
            filter(&self.bridge().space_of(to), self.places[from], "accept").unwrap();
        }
    }

    /// Cuts a host off from all others. The test can still reach it.
    pub fn isolate(&self, place: &str) {
        self.places.keys().filter(|other| *other != place).for_each(|other| self.cut(place, other));
    }

    /// Restores the links between a host and all others.
    pub fn rejoin(&self, place: &str) {
        self.places
            .keys()
            .filter(|other| *other != place)
            .for_each(|other| self.restore_link(place, other));
    }

    /// Takes a host's link down or up. While it is down, not even the test can reach the host.
    pub fn set_link(&self, place: &str, is_up: bool) {
        let state = if is_up { "up" } else { "down" };
        let bridge = self.bridge();
        let port = format!("port{}", self.places[place]);
        run("ip", &["-n", &bridge.name, "link", "set", &port, state]).unwrap();
    }

    /// Sets the names that resolve on a host, with effect from the next lookup. No other name
    /// resolves.
    pub fn set_hosts(&self, place: &str, hosts: &[(&str, &str)]) {
        let mut text = "127.0.0.1 localhost\n".to_owned();
        for (host, at) in hosts {
            text += &format!("{} {host}\n", address_of(self.places[*at]));
        }
        // The file is bind-mounted over /etc/hosts, so it must be written in place.
        fs::write(names_of(&self.bridge().space_of(place)).join("hosts"), text).unwrap();
    }

    fn bridge(&self) -> &Bridge {
        match &self.kind {
            Kind::Bridge(bridge) => bridge,
            Kind::Loopback { reason } => panic!("call can_cut_or_skips first: {reason}"),
        }
    }
}

impl Bridge {
    fn new() -> Result<Bridge, String> {
        if !rustix::process::geteuid().is_root() {
            return Err("only root can make network namespaces".to_owned());
        }
        remove_leftovers()?;
        static NEXT: AtomicU32 = AtomicU32::new(0);
        let number = NEXT.fetch_add(1, Ordering::Relaxed);
        let name = format!("{PREFIX}{}-{number}", std::process::id());
        let home = File::open("/proc/thread-self/ns/net").map_err(|error| error.to_string())?;
        run("ip", &["netns", "add", &name])?;
        let bridge = Bridge { name, home };
        for step in [
            "link set lo up",
            "link add bridge0 type bridge",
            "link set bridge0 address 02:00:00:00:00:00 up",
            "addr add 10.9.0.100/24 dev bridge0",
        ] {
            let step = step.split(' ').collect::<Vec<_>>();
            run("ip", &[["-n", bridge.name.as_str()].as_slice(), &step].concat())?;
        }
        let space = File::open(format!("/run/netns/{}", bridge.name));
        let space = space.map_err(|error| error.to_string())?;
        enter(&space).map_err(|error| error.to_string())?;
        Ok(bridge)
    }

    fn space_of(&self, place: &str) -> String {
        format!("{}-{place}", self.name)
    }

    fn add(&self, place: &str, number: u8) {
        let space = self.space_of(place);
        let names = names_of(&space);
        fs::create_dir_all(&names).unwrap();
        fs::write(names.join("hosts"), "127.0.0.1 localhost\n").unwrap();
        // No DNS server listens there, so an unknown name fails at once.
        fs::write(names.join("resolv.conf"), "nameserver 127.0.0.1\n").unwrap();
        let port = format!("port{number}");
        let ethernet = ethernet_of(number);
        let address = format!("{}/24", address_of(number));
        run("ip", &["netns", "add", &space]).unwrap();
        let ip = |space: &str, step: &[&str]| run("ip", &[&["-n", space], step].concat()).unwrap();
        let pair = ["type", "veth", "peer", "name", "eth0", "address", &ethernet, "netns", &space];
        ip(&self.name, &[["link", "add", port.as_str()].as_slice(), &pair].concat());
        ip(&self.name, &["link", "set", &port, "master", "bridge0", "up"]);
        ip(&space, &["link", "set", "lo", "up"]);
        ip(&space, &["addr", "add", &address, "dev", "eth0"]);
        ip(&space, &["link", "set", "eth0", "up"]);
    }
}

impl Drop for Bridge {
    fn drop(&mut self) {
        if let Err(error) = enter(&self.home) {
            eprintln!("the test's thread stays on its bridge: {error}");
        }
        remove_spaces(|space| {
            space
                .strip_prefix(&self.name)
                .is_some_and(|rest| rest.is_empty() || rest.starts_with('-'))
        });
    }
}

/// Sets the verdict for packets that arrive in a namespace from one host. They are dropped at the
/// receiver, because a sender gets an error when its own rules drop a packet, and a broken link
/// gives none.
fn filter(space: &str, from: u8, verdict: &str) -> Result<(), String> {
    let chain = format!("ip cuts from{from}");
    let address = address_of(from);
    let rules = format!(
        "add table ip cuts; add chain {chain} {{ type filter hook input priority 0; }}; \
         flush chain {chain}; add rule {chain} ip saddr {address} {verdict}"
    );
    run("ip", &["netns", "exec", space, "nft", &rules])
}

fn enter(space: &File) -> rustix::io::Result<()> {
    move_into_link_name_space(space.as_fd(), Some(LinkNameSpaceType::Network))
}

fn address_of(number: u8) -> Ipv4Addr {
    Ipv4Addr::new(10, 9, 0, number)
}

fn ethernet_of(number: u8) -> String {
    format!("02:00:00:00:00:{number:02x}")
}

fn names_of(space: &str) -> PathBuf {
    Path::new(NAMES).join(space)
}

/// Removes the namespaces of test processes that no longer exist.
fn remove_leftovers() -> Result<(), String> {
    if run("ip", &["-V"]).is_err() {
        return Err("iproute2 is not installed".to_owned());
    }
    remove_spaces(|space| {
        let process = space.strip_prefix(PREFIX).and_then(|rest| rest.split('-').next());
        process.is_some_and(|process| !Path::new("/proc").join(process).exists())
    });
    Ok(())
}

fn remove_spaces(is_done: impl Fn(&str) -> bool) {
    let spaces = fs::read_dir("/run/netns").into_iter().flatten().flatten();
    for space in spaces.filter_map(|space| space.file_name().into_string().ok()) {
        if !is_done(&space) {
            continue;
        }
        if let Err(error) = run("ip", &["netns", "del", &space]) {
            eprintln!("{error}");
        }
        if names_of(&space).exists()
            && let Err(error) = fs::remove_dir_all(names_of(&space))
        {
            eprintln!("{}: {error}", names_of(&space).display());
        }
    }
}

fn run(program: &str, arguments: &[&str]) -> Result<(), String> {
    let output = Command::new(program).args(arguments).output();
    let output = output.map_err(|error| format!("{program}: {error}"))?;
    if output.status.success() {
        return Ok(());
    }
    let printed = String::from_utf8_lossy(&output.stderr);
    Err(format!("{program} {}: {}", arguments.join(" "), printed.trim()))
}
