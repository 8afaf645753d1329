//! Ports for servers that are restarted.

use std::collections::VecDeque;
use std::io;
use std::net::{Ipv4Addr, SocketAddr, TcpListener};
use std::ops::Range;

use parking_lot::Mutex;
use socket2::{Domain, Socket, Type};

/// The first port to try. Linux takes ports for outgoing connections from 32768 on.
const PORT_MIN: u16 = 12_000;
const PORT_COUNT: u16 = 20_000;

/// Ports are reserved in blocks of this many. A process listens at the first port of a block, so that no other takes the
/// port of a server that is down at the moment.
const BLOCK_SIZE: u16 = 50;
const BLOCK_COUNT: u16 = PORT_COUNT / BLOCK_SIZE;

/// How many blocks a process keeps. Servers that used older blocks exited long ago.
const BLOCKS_KEPT: usize = 40;

/// The blocks of this process.
struct PortReservation {
    /// The listeners at their first ports, oldest first.
    locks: VecDeque<TcpListener>,
    /// The ports of the newest block that were not handed out yet.
    unused: Range<u16>,
}

impl PortReservation {
    /// Reserves the next block that no process has. Each process starts its search at a different block.
    fn reserve_block(&mut self) -> Option<()> {
        let last = match self.unused.end {
            0 => u16::try_from(std::process::id() % u32::from(BLOCK_COUNT)).ok()?,
            end => (end - 1 - PORT_MIN) / BLOCK_SIZE,
        };
        let mut firsts = (1..=BLOCK_COUNT).map(|step| PORT_MIN + (last + step) % BLOCK_COUNT * BLOCK_SIZE);
        let (first, lock) = firsts.find_map(listen)?;
        self.locks.push_back(lock);
        if self.locks.len() > BLOCKS_KEPT {
            self.locks.pop_front();
        }
        self.unused = first + 1..first + BLOCK_SIZE;
        Some(())
    }
}

fn listen(port: u16) -> Option<(u16, TcpListener)> {
    Some((port, TcpListener::bind((Ipv4Addr::LOCALHOST, port)).ok()?))
}

/// Binds without listening. A child that another thread starts meanwhile has a copy of the socket for a moment, and a copy that listens
/// would keep the caller from binding the port.
fn is_free(port: u16) -> bool {
    let address = SocketAddr::from((Ipv4Addr::LOCALHOST, port)).into();
    let socket = Socket::new(Domain::IPV4, Type::STREAM, None);
    socket.and_then(|socket| socket.set_reuse_address(true).and_then(|()| socket.bind(&address))).is_ok()
}

/// A loopback port that is free now, and differs from those of recent calls. It is below the range that is used for outgoing
/// connections, because a server that was killed must find its port free when it restarts.
///
/// # Errors
/// Too many ports are in use.
pub fn free_port() -> io::Result<u16> {
    static RESERVATION: Mutex<PortReservation> = Mutex::new(PortReservation { locks: VecDeque::new(), unused: 0..0 });
    let mut reservation = RESERVATION.lock();
    for _ in 0..BLOCK_COUNT {
        if let Some(port) = reservation.unused.find(|port| is_free(*port)) {
            return Ok(port);
        }
        if reservation.reserve_block().is_none() {
            break;
        }
    }
    Err(io::Error::new(io::ErrorKind::AddrInUse, "too many ports are in use"))
}

#[cfg(test)]
mod tests {
    use std::process::Command;
    use std::sync::atomic::{AtomicBool, Ordering};
    use std::thread;

    use super::*;

    #[test]
    fn a_free_port_can_be_bound_while_other_threads_start_processes() {
        let is_done = AtomicBool::new(false);
        let taken = thread::scope(|scope| {
            for _ in 0..4 {
                scope.spawn(|| {
                    while !is_done.load(Ordering::Relaxed) {
                        Command::new("true").status().unwrap();
                    }
                });
            }
            let mut taken = 0;
            for _ in 0..1_000 {
                if free_port().ok().and_then(listen).is_none() {
                    taken += 1;
                }
            }
            is_done.store(true, Ordering::Relaxed);
            taken
        });
        assert_eq!(taken, 0);
    }

    #[test]
    fn two_reservations_that_start_at_the_same_block_share_no_port() {
        let mut both = [(); 2].map(|()| PortReservation { locks: VecDeque::new(), unused: 0..0 });
        for reservation in &mut both {
            reservation.reserve_block().unwrap();
        }
        assert_ne!(both[0].unused, both[1].unused);
    }
}
