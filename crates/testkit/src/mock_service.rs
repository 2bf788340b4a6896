//! A web service on loopback.

use std::io::{BufRead, BufReader, Read, Write};
use std::net::{TcpListener, TcpStream};
use std::sync::{Arc, Mutex};

/// Gets a request with its head, and returns a status and a body. With `None`, the service hangs.
type MockHandler = Box<dyn Fn(&str) -> Option<(u16, String)> + Send>;

/// A mock HTTP service. It runs until the process ends.
pub struct MockService {
    /// Its address, with a path.
    pub url: String,
    state: Arc<Mutex<(MockHandler, Vec<String>)>>,
}

impl MockService {
    /// Starts the service. Requests hang until a response is configured.
    pub fn start() -> Self {
        let listener = TcpListener::bind("127.0.0.1:0").expect("a port");
        let url = format!("http://{}/auth", listener.local_addr().expect("an address"));
        let state = Arc::new(Mutex::new((Box::new(|_: &str| None) as MockHandler, Vec::new())));
        let shared = Arc::clone(&state);
        std::thread::spawn(move || {
            for socket in listener.incoming().map_while(Result::ok) {
                let state = Arc::clone(&shared);
                std::thread::spawn(move || serve(&socket, &state));
            }
        });
        Self { url, state }
    }

    /// Handles all further requests with this function.
    pub fn respond_with(&self, handler: impl Fn(&str) -> Option<(u16, String)> + Send + 'static) {
        self.state.lock().expect("no panic").0 = Box::new(handler);
    }

    /// Sends this response to all further requests.
    pub fn respond_always(&self, status: u16, body: &str) {
        let body = body.to_owned();
        self.respond_with(move |_| Some((status, body.clone())));
    }

    /// The requests so far.
    pub fn requests(&self) -> Vec<String> {
        self.state.lock().expect("no panic").1.clone()
    }
}

/// Serves one request. The status zero closes the connection without a response.
fn serve(mut socket: &TcpStream, state: &Mutex<(MockHandler, Vec<String>)>) -> Option<()> {
    let mut reader = BufReader::new(socket);
    let head: Vec<_> =
        reader.by_ref().lines().map_while(Result::ok).take_while(|line| !line.is_empty()).collect();
    let length = head.iter().find_map(|line| line.strip_prefix("content-length: ")?.parse().ok());
    let mut request = format!("{}\n\n", head.first().and(Some(head.join("\n")))?);
    reader.by_ref().take(length.unwrap_or(0)).read_to_string(&mut request).ok()?;
    let mut state = state.lock().expect("no panic");
    let response = state.0(&request);
    state.1.push(request);
    drop(state);
    match response {
        None => reader.read_to_end(&mut Vec::new()).ok().map(drop),
        Some((0, _)) => None,
        Some((status, body)) => {
            let head = format!("HTTP/1.1 {status} X\r\nConnection: close\r\nContent-Length: {}", body.len());
            socket.write_all(format!("{head}\r\n\r\n{body}").as_bytes()).ok()
        }
    }
}
