//! One of MongoDB's routers is cut off from the shards, but still responds to the server.

use crate::members::{TestLane, entry, romeo};
use crate::mongo::MongoTestServer;
use crate::postgres::until;
use mongodb::bson::rawdoc;
use std::io::{self, Read, Write};
use std::net::{TcpListener, TcpStream};
use std::sync::Arc;
use std::sync::atomic::Ordering::SeqCst;
use std::sync::atomic::{AtomicBool, AtomicUsize};
use stentor_mongodb::{MongoConfig, MongoStore};

/// A proxy in front of the real router. While it is cut off, it fails all requests but heartbeats and logins.
#[derive(Default)]
struct MongosProxy {
    is_cut_off: AtomicBool,
    /// The transactions that were begun through it.
    transactions: AtomicUsize,
}

impl MongosProxy {
    /// Starts the proxy, and returns it with its address.
    fn in_front_of(real: &str) -> (Arc<Self>, String) {
        let router = Arc::<Self>::default();
        let listener = TcpListener::bind("127.0.0.1:0").unwrap();
        let address = listener.local_addr().unwrap();
        let real = real.to_owned();
        let shared = Arc::clone(&router);
        std::thread::spawn(move || {
            for client in listener.incoming().flatten() {
                let router = Arc::clone(&shared);
                let server = TcpStream::connect(&real).unwrap();
                for stream in [&client, &server].iter() {
                    stream.set_nodelay(true).unwrap();
                }
                let mut from = server.try_clone().unwrap();
                let mut to = client.try_clone().unwrap();
                std::thread::spawn(move || io::copy(&mut from, &mut to));
                std::thread::spawn(move || router.serve(client, server));
            }
        });
        (router, address.to_string())
    }

    fn serve(&self, mut client: TcpStream, mut server: TcpStream) -> io::Result<()> {
        loop {
            let mut length = [0; 4];
            client.read_exact(&mut length)?;
            let mut request = length.to_vec();
            request.resize(u32::from_le_bytes(length) as usize, 0);
            client.read_exact(&mut request[4..])?;
            let has = |word: &str| request.windows(word.len()).any(|bytes| bytes == word.as_bytes());
            self.transactions.fetch_add(has("startTransaction").into(), SeqCst);
            if !self.is_cut_off.load(SeqCst) || ["hello", "isMaster", "sasl"].into_iter().any(has) {
                server.write_all(&request)?;
                continue;
            }
            let error = rawdoc! { "ok": 0, "code": 133, "errmsg": "no primary can be found" };
            let length = 21 + u32::try_from(error.as_bytes().len()).unwrap();
            // An OP_MSG in response to this request, without flags, and with one document.
            let head: [&[u8]; 5] =
                [&length.to_le_bytes(), &[0; 4], &request[4..8], &2013_u32.to_le_bytes(), &[0; 5]];
            client.write_all(&[&head.concat()[..], error.as_bytes()].concat())?;
        }
    }
}

#[test]
#[ignore = "needs MongoDB"]
fn cut_off_router_is_avoided_until_it_returns() {
    let server = MongoTestServer::shared();
    let database = server.database();
    let [(mongos_proxy, first), (_, second)] = [(); 2].map(|()| MongosProxy::in_front_of(database.address()));
    let url = database.config().url.replace(database.address(), &format!("{first},{second}"));
    let mongo = MongoStore::open(&MongoConfig { url, ..database.config() }).unwrap();
    let mut lane = TestLane { backend: mongo.open_standalone().unwrap(), number: 0 };
    let mut is_used_within = |batches| {
        let before = mongos_proxy.transactions.load(SeqCst);
        (0..batches).any(|_| {
            let id = lane.number + 1;
            assert_eq!(lane.commit(vec![entry(&romeo(), 1, id)]), []);
            mongos_proxy.transactions.load(SeqCst) > before
        })
    };
    mongos_proxy.is_cut_off.store(true, SeqCst);
    until("no batch goes to this router", || !is_used_within(20));
    mongos_proxy.is_cut_off.store(false, SeqCst);
    until("it is used again", || is_used_within(1));
}
