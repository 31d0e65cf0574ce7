//! A proxy in front of one voter's port that can delay or modify the frames from other voters.

use std::io::{self, Read as _, Write as _};
use std::net::{Shutdown, TcpListener, TcpStream};
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex};
use std::thread;
use std::time::Duration;

/// What the proxy does to the frames that it forwards to the voter.
#[derive(Clone, Copy, Debug, Default)]
pub enum Fault {
    #[default]
    None,
    /// Delays each request. A connection has one request in flight at a time, so this is the
    /// round-trip time.
    Delay(Duration),
    /// Replaces the first byte string with the second, and recomputes the checksum.
    Rewrite(&'static [u8], &'static [u8]),
}

pub struct Link {
    pub address: String,
    fault: Arc<Mutex<Fault>>,
    is_over: Arc<AtomicBool>,
}

impl Link {
    pub fn before(voter: String) -> Link {
        let listener = TcpListener::bind("127.0.0.1:0").unwrap();
        let address = listener.local_addr().unwrap().to_string();
        let link = Link { address, fault: Arc::default(), is_over: Arc::default() };
        let fault = Arc::clone(&link.fault);
        let is_over = Arc::clone(&link.is_over);
        thread::spawn(move || {
            for near in listener.incoming().take_while(|_| !is_over.load(Ordering::Relaxed)) {
                let near = near.unwrap();
                let voter = voter.clone();
                let fault = Arc::clone(&fault);
                // An error closes the connection, which the voters notice themselves.
                thread::spawn(move || carry(&near, &voter, &fault));
            }
        });
        link
    }

    pub fn set(&self, fault: Fault) {
        *self.fault.lock().unwrap() = fault;
    }
}

impl Drop for Link {
    fn drop(&mut self) {
        self.is_over.store(true, Ordering::Relaxed);
        // Wakes the thread that accepts.
        drop(TcpStream::connect(&self.address));
    }
}

fn carry(near: &TcpStream, voter: &str, fault: &Mutex<Fault>) -> io::Result<()> {
    let far = TcpStream::connect(voter)?;
    near.set_nodelay(true)?;
    far.set_nodelay(true)?;
    thread::scope(|scope| {
        scope.spawn(|| {
            let copied = io::copy(&mut &far, &mut &*near);
            near.shutdown(Shutdown::Both).and(copied)
        });
        let passed = pass_frames(near, &far, fault);
        far.shutdown(Shutdown::Both).and(passed)
    })
}

fn pass_frames(mut near: &TcpStream, mut far: &TcpStream, fault: &Mutex<Fault>) -> io::Result<()> {
    let mut header = [0; 8];
    near.read_exact(&mut header)?;
    far.write_all(&header)?;
    loop {
        near.read_exact(&mut header)?;
        let mut payload = vec![0; u32::from_le_bytes(*header.first_chunk().unwrap()) as usize];
        near.read_exact(&mut payload)?;
        let fault = *fault.lock().unwrap();
        match fault {
            Fault::Delay(round_trip) => thread::sleep(round_trip),
            Fault::Rewrite(from, to) => {
                if let Some(at) = payload.windows(from.len()).position(|bytes| bytes == from) {
                    payload[at..at + to.len()].copy_from_slice(to);
                }
            }
            _ => {}
        }
        let length = u32::try_from(payload.len()).unwrap().to_le_bytes();
        far.write_all(&[&length[..], &crc32(&payload).to_le_bytes(), &payload].concat())?;
    }
}

fn crc32(bytes: &[u8]) -> u32 {
    let shift = |crc: u32, _| (crc >> 1) ^ (0xedb8_8320 * (crc & 1));
    !bytes.iter().fold(!0, |crc, byte| (0..8).fold(crc ^ u32::from(*byte), shift))
}
