//! Accepts connections, in batches while they arrive in quick succession.
//!
//! Collectors connect anew for each export of their own metrics. Waking a thread for the connection and again for its
//! request costs more than handling it. A busy listener is therefore polled on a timer, and is not registered with the
//! reactor meanwhile, which would wake for each connection all the same.

use std::io;
use std::net::{SocketAddr, TcpListener};
use std::time::Duration;

use tokio::net::TcpStream;
use tokio::time::Instant;

/// The pause between polls.
const BATCH: Duration = Duration::from_millis(5);
/// For this long after a poll, open connections get a turn before each new one is accepted. It is limited because a turn
/// takes milliseconds on a saturated server, and the backlog would overflow.
const INTERLEAVED: Duration = Duration::from_millis(20);

pub struct Acceptor {
    listener: TcpListener,
    /// When the last two connections were accepted, the earlier one first.
    accepted: [Option<Instant>; 2],
    batch_began: Instant,
}

impl Acceptor {
    pub fn new(listener: tokio::net::TcpListener) -> io::Result<Self> {
        Ok(Acceptor {
            listener: listener.into_std()?,
            accepted: [None; 2],
            batch_began: Instant::now(),
        })
    }

    /// Cancelling it loses no connection.
    pub async fn accept(&mut self) -> io::Result<(TcpStream, SocketAddr)> {
        if self.batch_began.elapsed() < INTERLEAVED {
            tokio::task::yield_now().await;
        }
        let accepted = loop {
            match self.listener.accept() {
                Ok((stream, peer)) => {
                    stream.set_nonblocking(true)?;
                    break (TcpStream::from_std(stream)?, peer);
                }
                Err(error) if error.kind() != io::ErrorKind::WouldBlock => return Err(error),
                Err(_) if self.is_busy() => {
                    tokio::time::sleep(BATCH).await;
                    self.batch_began = Instant::now();
                }
                Err(_) => {
                    let registered = tokio::net::TcpListener::from_std(self.listener.try_clone()?)?;
                    let accepted = registered.accept().await?;
                    self.batch_began = Instant::now();
                    break accepted;
                }
            }
        };
        self.accepted = [self.accepted[1], Some(Instant::now())];
        Ok(accepted)
    }

    fn is_busy(&self) -> bool {
        self.accepted[0].is_some_and(|at| at.elapsed() < BATCH)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn connections_are_accepted_before_during_and_after_a_burst() {
        let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await.unwrap();
        let address = listener.local_addr().unwrap();
        let mut acceptor = Acceptor::new(listener).unwrap();
        for pause_ms in [20, 0, 0, 0, 1, 20, 20] {
            let connect = async {
                tokio::time::sleep(Duration::from_millis(pause_ms)).await;
                TcpStream::connect(address).await.unwrap()
            };
            let (accepted, client) = tokio::join!(acceptor.accept(), connect);
            assert_eq!(accepted.unwrap().1, client.local_addr().unwrap());
        }
    }

    #[tokio::test]
    async fn a_batch_gives_way_to_other_tasks_only_at_first() {
        let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await.unwrap();
        let address = listener.local_addr().unwrap();
        let _clients = [(); 2].map(|()| std::net::TcpStream::connect(address).unwrap());
        let mut acceptor = Acceptor::new(listener).unwrap();
        // In the future, so that a slow test cannot make it old.
        let fresh = Instant::now() + Duration::from_secs(3600);
        for (began, gives_way) in [(fresh, true), (Instant::now() - INTERLEAVED, false)] {
            acceptor.batch_began = began;
            let other = tokio::spawn(async {});
            acceptor.accept().await.unwrap();
            assert_eq!(other.is_finished(), gives_way);
        }
    }
}
