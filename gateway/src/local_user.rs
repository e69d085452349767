//! Finds the user at the other end of a loopback connection. Without a token, a server trusts only its own user and root.
//!
//! The kernel looks the client's socket up by its addresses, in constant time: see sock_diag(7).

use std::fs::File;
use std::io::{self, Read, Write};
use std::net::{IpAddr, SocketAddr};
use std::os::fd::OwnedFd;
use std::os::unix::fs::MetadataExt;
use std::sync::Once;

use socket2::{Domain, Protocol, Socket, Type};

const AF_INET: u8 = 2;
const AF_INET6: u8 = 10;
const AF_NETLINK: i32 = 16;
const IPPROTO_TCP: u8 = 6;
const NETLINK_SOCK_DIAG: i32 = 4;
const SOCK_DIAG_BY_FAMILY: u16 = 20;
const NLM_F_REQUEST: u16 = 1;
const TCP_LISTEN: u8 = 10;

/// The size of `nlmsghdr` and `inet_diag_req_v2`.
const REQUEST_BYTES: u32 = 72;

/// Offsets in a response, which is an `nlmsghdr` and an `inet_diag_msg`.
const KIND_AT: usize = 4;
const STATE_AT: usize = 17;
const UID_AT: usize = 80;
const INODE_AT: usize = 84;

/// Whether the socket at `client` that is connected to `server` belongs to root or to this process's user. False if that
/// cannot be determined.
pub fn is_trusted(client: SocketAddr, server: SocketAddr) -> bool {
    static WARNED: Once = Once::new();

    match users(client, server) {
        Ok((own, of_client)) => of_client.is_some_and(|it| it == 0 || it == own),
        Err(error) => {
            WARNED.call_once(|| {
                tracing::warn!(%error, "cannot identify local users, so every client needs a token: allow netlink sockets, or use --require-tokens");
            });
            false
        }
    }
}

/// This process's user, and the client's.
fn users(client: SocketAddr, server: SocketAddr) -> io::Result<(u32, Option<u32>)> {
    let protocol = Protocol::from(NETLINK_SOCK_DIAG);
    let socket = Socket::new(Domain::from(AF_NETLINK), Type::DGRAM, Some(protocol))?;
    // The kernel has queued its response by the time that the request is written.
    socket.set_nonblocking(true)?;
    let mut socket = File::from(OwnedFd::from(socket));

    let mut response = [0; 1024];
    socket.write_all(&request(client, server))?;
    let length = socket.read(&mut response)?;
    Ok((socket.metadata()?.uid(), owner(&response[..length])))
}

fn request(client: SocketAddr, server: SocketAddr) -> Vec<u8> {
    let family = if server.is_ipv4() { AF_INET } else { AF_INET6 };
    let address = |of: SocketAddr| match of.ip() {
        IpAddr::V4(ip) => [&ip.octets()[..], &[0; 12]].concat(),
        IpAddr::V6(ip) => ip.octets().to_vec(),
    };
    let (sequence_and_port, any_state) = ([0; 8], [0xff; 4]);
    let (any_interface, no_cookie) = ([0; 4], [0xff; 8]);

    [
        &REQUEST_BYTES.to_ne_bytes()[..],
        &SOCK_DIAG_BY_FAMILY.to_ne_bytes(),
        &NLM_F_REQUEST.to_ne_bytes(),
        &sequence_and_port,
        &[family, IPPROTO_TCP, 0, 0],
        &any_state,
        &client.port().to_be_bytes(),
        &server.port().to_be_bytes(),
        &address(client),
        &address(server),
        &any_interface,
        &no_cookie,
    ]
    .concat()
}

/// `None` unless a process still has the socket open.
fn owner(response: &[u8]) -> Option<u32> {
    let number = |at: usize| Some(u32::from_ne_bytes(*response.get(at..)?.first_chunk()?));
    let kind = u16::from_ne_bytes(*response.get(KIND_AT..)?.first_chunk()?);

    // Without a connection, the kernel reports a listener on the client's port. It reports a closed socket as root's.
    let is_connected = kind == SOCK_DIAG_BY_FAMILY && *response.get(STATE_AT)? != TCP_LISTEN;
    let is_open = number(INODE_AT)? != 0;
    number(UID_AT).filter(|_| is_connected && is_open)
}

#[cfg(test)]
mod tests {
    use std::net::{TcpListener, TcpStream};

    use super::*;

    #[test]
    fn a_connection_of_this_process_is_trusted_until_it_is_closed() {
        let listeners = ["127.0.0.1:0", "[::1]:0"].map(TcpListener::bind);
        assert!(listeners[0].is_ok());

        // A host need not have IPv6.
        for listener in listeners.into_iter().flatten() {
            let server = listener.local_addr().unwrap();
            let stream = TcpStream::connect(server).unwrap();
            let (_accepted, client) = listener.accept().unwrap();
            assert!(is_trusted(client, server), "{server}");

            drop(stream);
            assert!(!is_trusted(client, server), "{server}");
        }
    }

    #[test]
    fn a_listener_does_not_stand_in_for_a_client() {
        let [one, other] = [(); 2].map(|()| TcpListener::bind("127.0.0.1:0").unwrap());
        let [client, server] = [&one, &other].map(|it| it.local_addr().unwrap());
        assert!(!is_trusted(client, server));
    }
}
