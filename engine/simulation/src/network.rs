//! The simulated network and its test controls: hosts, delays, one-way partitions and resets.
//!
//! It moves frames in order between the two ends of a link. The connection API is in `transport`.

use std::cell::{RefCell, RefMut};
use std::collections::{BTreeMap, HashMap, HashSet, VecDeque};
use std::net::{IpAddr, SocketAddr};
use std::ops::Range;
use std::rc::Rc;
use std::task::Waker;
use std::time::Duration;

use bytes::Bytes;
use fastrand::Rng;

use crate::runtime::{Scheduler, SimulatedRuntime};
use crate::transport::SimulatedTransport;

/// The default range of a frame's latency.
pub const DELAY_DEFAULT: Range<Duration> = Duration::from_micros(30)..Duration::from_micros(500);

/// The largest packet that passes a host which drops large ones.
const SMALL_PACKET_BYTES: usize = 1_400;

/// The first ephemeral port.
const FIRST_FREE_PORT: u16 = 49_152;

/// One of the two ends of a link.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Side {
    Client,
    Server,
}

impl Side {
    pub(crate) fn other(self) -> Side {
        match self {
            Side::Client => Side::Server,
            Side::Server => Side::Client,
        }
    }
}

/// A message in transit on a link.
#[derive(Debug)]
pub(crate) enum Packet {
    Frame(Bytes),
    /// The sender has closed the connection (FIN).
    End,
    /// The connection is aborted (RST).
    Reset,
}

/// The state of one end of a link.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum EndState {
    Open,
    /// This end closed the connection.
    Closed,
    /// The peer or the network reset the connection.
    Reset,
    /// The process was killed, or its machine lost power.
    Gone,
}

/// One end of a link, with its received frames and the packets in transit to it.
#[derive(Debug)]
pub(crate) struct End {
    pub(crate) address: SocketAddr,
    pub(crate) state: EndState,
    pub(crate) inbox: VecDeque<Bytes>,
    /// Whether the peer has closed the connection.
    pub(crate) is_ended: bool,
    /// The bytes sent to this end that its owner has not received yet. They fill the sender's
    /// window.
    pub(crate) unread_bytes: usize,
    /// The packets in transit to this end, each with its earliest arrival time.
    transit: VecDeque<(Duration, Packet)>,
    pub(crate) receiver: Option<Waker>,
    /// The FIFO queue of sends from this end that wait for an earlier send or for window space.
    pub(crate) sends: VecDeque<u64>,
    pub(crate) senders: Vec<Waker>,
}

impl End {
    fn new(address: SocketAddr) -> End {
        End {
            address,
            state: EndState::Open,
            inbox: VecDeque::new(),
            is_ended: false,
            unread_bytes: 0,
            transit: VecDeque::new(),
            receiver: None,
            sends: VecDeque::new(),
            senders: Vec::new(),
        }
    }

    pub(crate) fn wake_all(&mut self) {
        self.senders.drain(..).chain(self.receiver.take()).for_each(Waker::wake);
    }

    fn reset(&mut self, random: &mut Rng) {
        if self.state == EndState::Open {
            self.state = EndState::Reset;
            // A reset may discard frames that have arrived but have not been received.
            if random.bool() {
                self.inbox.clear();
            }
        }
        self.wake_all();
    }
}

/// A connection: the client's end and the server's.
#[derive(Debug)]
pub(crate) struct Link {
    ends: [End; 2],
}

impl Link {
    pub(crate) fn end(&mut self, side: Side) -> &mut End {
        &mut self.ends[side as usize]
    }

    fn is_over(&self) -> bool {
        let is_left = |end: &End| matches!(end.state, EndState::Closed | EndState::Gone);
        self.ends.iter().all(|end| is_left(end) && end.transit.is_empty())
    }
}

/// A listening socket.
#[derive(Debug)]
pub(crate) struct Listening {
    pub(crate) id: u64,
    pub(crate) pending: VecDeque<u64>,
    pub(crate) waker: Option<Waker>,
}

#[derive(Debug)]
pub(crate) struct NetworkState {
    pub(crate) random: Rng,
    pub(crate) links: BTreeMap<u64, Link>,
    pub(crate) listeners: HashMap<SocketAddr, Listening>,
    delays: HashMap<(IpAddr, IpAddr), Range<Duration>>,
    blocked: HashSet<(IpAddr, IpAddr)>,
    down: HashSet<IpAddr>,
    pub(crate) refusing: HashSet<IpAddr>,
    /// The hosts that drop large packets, each with whether it drops only its own requests.
    dropping_large: HashMap<IpAddr, bool>,
    /// The process that runs on each host, by number.
    processes: HashMap<IpAddr, u64>,
    free_port: u16,
    last_id: u64,
    waiting_for_change: Vec<Waker>,
}

impl NetworkState {
    pub(crate) fn next_id(&mut self) -> u64 {
        self.last_id += 1;
        self.last_id
    }

    pub(crate) fn take_port(&mut self) -> u16 {
        let port = self.free_port;
        self.free_port = port.checked_add(1).unwrap_or(FIRST_FREE_PORT);
        port
    }

    pub(crate) fn process_of(&self, host: IpAddr) -> u64 {
        self.processes.get(&host).copied().unwrap_or(0)
    }

    pub(crate) fn passes(&self, from: IpAddr, to: IpAddr) -> bool {
        !self.blocked.contains(&(from, to))
            && !self.down.contains(&from)
            && !self.down.contains(&to)
    }

    pub(crate) fn wait_for_change(&mut self, waker: &Waker) {
        self.waiting_for_change.push(waker.clone());
    }

    pub(crate) fn draw_delay(&mut self, from: IpAddr, to: IpAddr) -> Duration {
        let range = self.delays.get(&(from, to)).cloned().unwrap_or(DELAY_DEFAULT);
        let nanoseconds = |duration: Duration| u64::try_from(duration.as_nanos()).expect("short");
        let least = nanoseconds(range.start);
        let most = nanoseconds(range.end);
        Duration::from_nanos(self.random.u64(least..=most.max(least)))
    }

    pub(crate) fn add_link(&mut self, client: SocketAddr, server: SocketAddr) -> u64 {
        let id = self.next_id();
        self.links.insert(id, Link { ends: [End::new(client), End::new(server)] });
        id
    }
}

/// A network between simulated hosts. `Clone` shares it.
#[derive(Clone, Debug)]
pub struct SimulatedNetwork {
    scheduler: Rc<Scheduler>,
    state: Rc<RefCell<NetworkState>>,
    pub(crate) has_byte_streams: bool,
}

/// Creates a network on which each frame follows its length, as on TCP. One end of a connection can
/// then use frames while the other uses bytes.
pub fn with_byte_streams(runtime: &SimulatedRuntime) -> SimulatedNetwork {
    SimulatedNetwork { has_byte_streams: true, ..SimulatedNetwork::new(runtime) }
}

/// Makes `host` refuse connections from other hosts, and reset those that it has accepted. Its own
/// connections to them still work.
pub fn set_refusing(network: &SimulatedNetwork, host: IpAddr, is_refusing: bool) {
    if is_refusing {
        network.state().refusing.insert(host);
        network.reset_links(|client, server| server == host && client != host);
    } else {
        network.state().refusing.remove(&host);
    }
}

/// Makes the links of `host` drop large packets, as a wrong MTU does. TCP repeats such a packet,
/// so it blocks the rest of its connection.
pub fn set_dropping_large(network: &SimulatedNetwork, host: IpAddr, is_dropping: bool) {
    if is_dropping {
        network.state().dropping_large.insert(host, false);
    } else {
        network.state().dropping_large.remove(&host);
        network.deliver_delayed();
    }
}

/// Like [`set_dropping_large`], which also ends it, but only for what `host` sends on the
/// connections that it has opened.
pub fn drop_large_requests(network: &SimulatedNetwork, host: IpAddr) {
    network.state().dropping_large.entry(host).or_insert(true);
}

impl SimulatedNetwork {
    /// Creates a network on which every host can reach every other host.
    #[must_use]
    pub fn new(runtime: &SimulatedRuntime) -> SimulatedNetwork {
        let scheduler = runtime.scheduler();
        let random = scheduler.fork_random();
        let state = NetworkState {
            random,
            links: BTreeMap::new(),
            listeners: HashMap::new(),
            delays: HashMap::new(),
            blocked: HashSet::new(),
            down: HashSet::new(),
            refusing: HashSet::new(),
            dropping_large: HashMap::new(),
            processes: HashMap::new(),
            free_port: FIRST_FREE_PORT,
            last_id: 0,
            waiting_for_change: Vec::new(),
        };
        SimulatedNetwork { scheduler, state: Rc::new(RefCell::new(state)), has_byte_streams: false }
    }

    /// Returns a transport for the process that currently runs on `host`.
    #[must_use]
    pub fn transport(&self, host: IpAddr) -> SimulatedTransport {
        SimulatedTransport::new(self.clone(), host, self.state.borrow().process_of(host))
    }

    /// Sets the range of the latency from one host to another.
    pub fn set_delay(&self, from: IpAddr, to: IpAddr, delay: Range<Duration>) {
        self.state.borrow_mut().delays.insert((from, to), delay);
    }

    /// Blocks all traffic from one host to another. Blocked frames are delayed and not lost, as
    /// with TCP retransmission.
    pub fn cut(&self, from: IpAddr, to: IpAddr) {
        self.state.borrow_mut().blocked.insert((from, to));
    }

    /// Blocks traffic in both directions.
    pub fn cut_both(&self, one: IpAddr, other: IpAddr) {
        self.cut(one, other);
        self.cut(other, one);
    }

    /// Unblocks one direction. Delayed frames are delivered in order.
    pub fn heal(&self, from: IpAddr, to: IpAddr) {
        self.state.borrow_mut().blocked.remove(&(from, to));
        self.deliver_delayed();
    }

    /// Unblocks all traffic.
    pub fn heal_all(&self) {
        self.state.borrow_mut().blocked.clear();
        self.deliver_delayed();
    }

    /// Immediately resets both ends of every connection between two hosts. Frames in transit are
    /// lost.
    pub fn reset(&self, one: IpAddr, other: IpAddr) {
        self.reset_links(|client, server| [(one, other), (other, one)].contains(&(client, server)));
    }

    fn reset_links(&self, is_chosen: impl Fn(IpAddr, IpAddr) -> bool) {
        let mut state = self.state.borrow_mut();
        let NetworkState { links, random, .. } = &mut *state;
        for link in links.values_mut() {
            if is_chosen(link.ends[0].address.ip(), link.ends[1].address.ip()) {
                for end in &mut link.ends {
                    end.transit.clear();
                    end.reset(random);
                }
            }
        }
    }

    /// Kills the process on `host`. Its listeners close, and each reachable peer sees a close or a
    /// reset.
    pub fn kill_process(&self, host: IpAddr) {
        for (link, side) in self.remove_process(host) {
            let is_orderly = self.state.borrow_mut().random.bool();
            let packet = if is_orderly { Packet::End } else { Packet::Reset };
            self.send_packet(link, side, packet);
        }
    }

    /// Cuts the power of `host`. Its peers are not notified. After the host restarts, it answers
    /// their frames with a reset.
    pub fn lose_power(&self, host: IpAddr) {
        for (link, side) in self.remove_process(host) {
            let mut state = self.state.borrow_mut();
            if let Some(link) = state.links.get_mut(&link) {
                link.end(side.other()).transit.clear();
            }
        }
        self.state.borrow_mut().down.insert(host);
    }

    /// Brings a host that lost power back to the network.
    pub fn start(&self, host: IpAddr) {
        self.state.borrow_mut().down.remove(&host);
        self.deliver_delayed();
    }

    pub(crate) fn scheduler(&self) -> &Rc<Scheduler> {
        &self.scheduler
    }

    pub(crate) fn state(&self) -> RefMut<'_, NetworkState> {
        self.state.borrow_mut()
    }

    /// Sends a packet from one end of a link to the other.
    pub(crate) fn send_packet(&self, link_id: u64, from: Side, packet: Packet) {
        let mut state = self.state.borrow_mut();
        let Some(link) = state.links.get_mut(&link_id) else { return };
        let sender = link.end(from).address.ip();
        let receiver = link.end(from.other()).address.ip();
        let delay = state.draw_delay(sender, receiver);
        let now = self.scheduler.virtual_time().now();
        let link = state.links.get_mut(&link_id).expect("just found");
        let transit = &mut link.end(from.other()).transit;
        let last = transit.back().map_or(Duration::ZERO, |(arrival, _)| *arrival);
        let arrival = last.max(now + delay);
        transit.push_back((arrival, packet));
        drop(state);
        self.deliver_after(arrival - now, link_id, from.other());
    }

    /// Removes a link once both ends are closed or gone.
    pub(crate) fn forget_if_over(&self, link_id: u64) {
        let mut state = self.state.borrow_mut();
        if state.links.get(&link_id).is_some_and(Link::is_over) {
            state.links.remove(&link_id);
        }
    }

    fn deliver_after(&self, delay: Duration, link: u64, to: Side) {
        let network = self.clone();
        self.scheduler.call_after(delay, move || network.deliver(link, to));
    }

    /// Delivers the packets that are due at one end, in order, unless that direction is blocked.
    fn deliver(&self, link_id: u64, to: Side) {
        let now = self.scheduler.virtual_time().now();
        let is_refused = {
            let mut state = self.state.borrow_mut();
            let Some(link) = state.links.get_mut(&link_id) else { return };
            let hosts = (link.end(to.other()).address.ip(), link.end(to).address.ip());
            if !state.passes(hosts.0, hosts.1) {
                return;
            }
            let NetworkState { links, random, dropping_large, .. } = &mut *state;
            let drops = match (dropping_large.get(&hosts.0), dropping_large.get(&hosts.1)) {
                (Some(false), _) | (_, Some(false)) => true,
                (sender, _) => sender.is_some() && matches!(to, Side::Server),
            };
            let is_dropped = |packet: &Packet| {
                matches!(packet, Packet::Frame(frame) if frame.len() > SMALL_PACKET_BYTES)
                    && hosts.0 != hosts.1
                    && drops
            };
            let end = links.get_mut(&link_id).expect("just found").end(to);
            let mut is_refused = false;
            while end.transit.front().is_some_and(|(at, it)| *at <= now && !is_dropped(it)) {
                let (_, packet) = end.transit.pop_front().expect("just seen");
                is_refused |= receive_packet(end, packet, random);
            }
            is_refused
        };
        if is_refused {
            self.send_packet(link_id, to, Packet::Reset);
        }
        self.forget_if_over(link_id);
    }

    /// Delivers the packets that a network partition or a powered-off host had delayed.
    fn deliver_delayed(&self) {
        let links: Vec<u64> = {
            let mut state = self.state.borrow_mut();
            state.waiting_for_change.drain(..).for_each(Waker::wake);
            state.links.keys().copied().collect()
        };
        for link in links {
            self.deliver(link, Side::Client);
            self.deliver(link, Side::Server);
        }
    }

    /// Removes the running process from a host, and returns the ends that it had open.
    fn remove_process(&self, host: IpAddr) -> Vec<(u64, Side)> {
        let mut state = self.state.borrow_mut();
        *state.processes.entry(host).or_default() += 1;
        state.listeners.retain(|address, _| address.ip() != host);
        let mut left = Vec::new();
        for (id, link) in &mut state.links {
            for side in [Side::Client, Side::Server] {
                let end = link.end(side);
                if end.address.ip() == host && end.state != EndState::Gone {
                    if end.state == EndState::Open {
                        left.push((*id, side));
                    }
                    end.state = EndState::Gone;
                }
            }
        }
        left
    }
}

/// Delivers one packet to an end. Returns whether the end rejects it with a reset.
fn receive_packet(end: &mut End, packet: Packet, random: &mut Rng) -> bool {
    let is_frame = matches!(packet, Packet::Frame(_));
    match (end.state, packet) {
        (EndState::Open, Packet::Frame(frame)) => end.inbox.push_back(frame),
        (EndState::Open, Packet::End) => end.is_ended = true,
        (_, Packet::Reset) => end.reset(random),
        _ => return is_frame,
    }
    if let Some(receiver) = end.receiver.take() {
        receiver.wake();
    }
    false
}
