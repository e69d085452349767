//! A route to Muster that a test can cut.

use std::net::SocketAddr;

use system_tests::server::free_address;
use tokio::net::{TcpListener, TcpStream};
use tokio::runtime::{Builder, Runtime};

pub struct Link {
    pub address: SocketAddr,
    to: SocketAddr,
    forwarding: Option<Runtime>,
}

impl Link {
    /// It is cut at first.
    pub fn to(to: SocketAddr) -> Self {
        Link {
            address: free_address(),
            to,
            forwarding: None,
        }
    }

    pub fn connect(&mut self) {
        let runtime = Builder::new_multi_thread()
            .worker_threads(1)
            .enable_all()
            .build()
            .unwrap();
        let listener = runtime.block_on(TcpListener::bind(self.address)).unwrap();
        let to = self.to;
        runtime.spawn(async move {
            while let Ok((mut client, _)) = listener.accept().await {
                tokio::spawn(async move {
                    tokio::io::copy_bidirectional(&mut client, &mut TcpStream::connect(to).await?)
                        .await
                });
            }
        });
        self.forwarding = Some(runtime);
    }

    /// Ends its connections, and refuses new ones.
    pub fn cut(&mut self) {
        self.forwarding = None;
    }
}
