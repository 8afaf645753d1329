//! Turns the two requests that ZooKeeper 3.4 lacks into older ones.
//!
//! The crate `zookeeper-client` sends `create2` for every creation in a multi, and `removeWatches` for every watch that
//! is dropped. Neither can be turned off. So the client is pointed at a proxy on the loopback interface, which rewrites
//! those requests, and forwards all requests to the server in their order. Responses are not changed.
//!
//! The proxy is no security risk: ZooKeeper 3.4 has no TLS, and other users of this machine gain nothing from the
//! proxy's port that a direct connection would not give them. Its tasks run on the runtime of one connection, and end
//! with it.

use std::io;
use std::net::Ipv4Addr;

use bytes::Buf as _;
use tokio::io::{AsyncRead, AsyncReadExt as _, AsyncWrite, AsyncWriteExt as _, BufReader, copy, sink};
use tokio::net::{TcpListener, TcpStream};

use crate::config::{ConnectString, ServerAddress};

/// Codes of `ZooDefs.OpCode`.
const CREATE: i32 = 1;
const DELETE: i32 = 2;
const EXISTS: i32 = 3;
const SET_DATA: i32 = 5;
const CHECK: i32 = 13;
const MULTI: i32 = 14;
const CREATE_2: i32 = 15;
const REMOVE_WATCHES: i32 = 18;

/// Starts a proxy for each server, and returns the proxies' addresses, separated by commas.
pub(super) async fn listen(connect: &ConnectString) -> io::Result<String> {
    let mut addresses = Vec::new();
    for server in connect.servers() {
        let server = server.clone();
        let listener = TcpListener::bind((Ipv4Addr::LOCALHOST, 0)).await?;
        addresses.push(listener.local_addr()?.to_string());
        tokio::spawn(async move {
            while let Ok((client, _)) = listener.accept().await {
                // The result is ignored, because the client notices a failure when its connection ends.
                tokio::spawn(proxy_connection(client, server.clone()));
            }
        });
    }
    Ok(addresses.join(","))
}

async fn proxy_connection(mut client: TcpStream, ServerAddress { host, port }: ServerAddress) -> io::Result<()> {
    let mut server = TcpStream::connect((host, port)).await?;
    client.set_nodelay(true)?;
    server.set_nodelay(true)?;
    let (from_client, mut to_client) = client.split();
    let (mut from_server, mut to_server) = server.split();
    // Each direction is closed separately, because a reset would lose responses that are in transit.
    let requests = async {
        let mut from_client = BufReader::new(from_client);
        _ = forward_requests(&mut from_client, &mut to_server).await;
        _ = to_server.shutdown().await;
        copy(&mut from_client, &mut sink()).await
    };
    let responses = async {
        _ = copy(&mut from_server, &mut to_client).await;
        to_client.shutdown().await
    };
    tokio::try_join!(requests, responses).map(drop)
}

async fn forward_requests(from: &mut (impl AsyncRead + Unpin), to: &mut (impl AsyncWrite + Unpin)) -> io::Result<()> {
    // The first frame opens the session, and has no header.
    let mut has_header = false;
    loop {
        let length = from.read_u32().await?;
        let mut frame = Vec::new();
        from.take(length.into()).read_to_end(&mut frame).await?;
        if u32::try_from(frame.len()) != Ok(length) {
            return Err(io::ErrorKind::InvalidData.into());
        }

        if has_header {
            translate(&mut frame).ok_or(io::ErrorKind::InvalidData)?;
        }
        let length = u32::try_from(frame.len()).map_err(io::Error::other)?;
        to.write_all(&[&length.to_be_bytes(), &frame[..]].concat()).await?;
        has_header = true;
    }
}

/// Rewrites a request for ZooKeeper 3.4, if necessary. The frame begins with the xid and the opcode, of 4 bytes each.
/// Returns `None` if it is malformed.
fn translate(frame: &mut Vec<u8>) -> Option<()> {
    let mut rest = frame.get(4..)?;
    match rest.try_get_i32().ok()? {
        MULTI => {
            for offset in find_creations(frame)? {
                set_opcode(frame, offset, CREATE)?;
            }
        }
        // `removeWatches` becomes an `exists` without a watch, which has no effect; both begin with a path. The watch
        // stays on the server until it fires, and the client ignores its event.
        REMOVE_WATCHES => {
            skip_bytes(&mut rest)?;
            frame.truncate(frame.len() - rest.len());
            frame.push(u8::from(false));
            set_opcode(frame, 4, EXISTS)?;
        }
        _ => {}
    }
    Some(())
}

fn set_opcode(frame: &mut [u8], offset: usize, code: i32) -> Option<()> {
    frame.get_mut(offset..offset + 4).map(|field| field.copy_from_slice(&code.to_be_bytes()))
}

/// The offset of each opcode `create2` in a multi. Replacing the opcode is enough, because `create` has the same
/// fields.
fn find_creations(frame: &[u8]) -> Option<Vec<usize>> {
    let mut rest = frame.get(8..)?;
    let mut offsets = Vec::new();
    loop {
        let offset = frame.len() - rest.len();
        let code = rest.try_get_i32().ok()?;
        let is_end = rest.try_get_u8().ok()? != 0;
        let _error = rest.try_get_i32().ok()?;
        if is_end {
            return Some(offsets);
        }
        // Every op begins with a path.
        skip_bytes(&mut rest)?;
        match code {
            CHECK | DELETE => {}
            SET_DATA => skip_bytes(&mut rest)?,
            CREATE_2 => {
                offsets.push(offset);
                skip_bytes(&mut rest)?;
                for _ in 0..rest.try_get_i32().ok()? {
                    // The permissions, the scheme and the id of an entry of the ACL.
                    rest.try_get_i32().ok()?;
                    skip_bytes(&mut rest)?;
                    skip_bytes(&mut rest)?;
                }
            }
            _ => return None,
        }
        // Every op ends with a 32-bit number: its flags for a creation, and otherwise the expected version.
        rest.try_get_i32().ok()?;
    }
}

/// Skips a text or a buffer, whose length is -1 if it is null.
fn skip_bytes(rest: &mut &[u8]) -> Option<()> {
    let length = usize::try_from(rest.try_get_i32().ok()?).unwrap_or(0);
    *rest = rest.get(length..)?;
    Some(())
}

#[cfg(test)]
mod tests {
    use super::*;

    fn number(value: i32) -> Vec<u8> {
        value.to_be_bytes().into()
    }

    fn text(value: &[u8]) -> Vec<u8> {
        [&number(value.len().try_into().unwrap()), value].concat()
    }

    /// The data looks like the header of a creation, which must not be changed.
    fn multi(creation: i32) -> Vec<u8> {
        let header = |code, is_end: bool| [number(code), vec![is_end.into()], number(-1)].concat();
        let path = text(b"/a");
        let data = text(&header(CREATE_2, false));
        let entry = [number(31), text(b"world"), text(b"anyone")].concat();
        let create =
            [header(creation, false), path.clone(), data.clone(), number(2), entry.repeat(2), number(0)].concat();
        let set = [header(SET_DATA, false), path.clone(), data, number(3)].concat();
        let [check, delete] = [CHECK, DELETE].map(|code| [header(code, false), path.clone(), number(3)].concat());
        [number(7), number(MULTI), check, create.clone(), set, delete, create, header(-1, true)].concat()
    }

    #[test]
    fn only_what_zookeeper_3_4_lacks_is_changed() {
        let request = |code, end: &[u8]| [number(7), number(code), text(b"/a"), end.to_vec()].concat();
        for (mut frame, expected) in [
            (multi(CREATE_2), multi(CREATE)),
            (request(REMOVE_WATCHES, &number(2)), request(EXISTS, &[0])),
            (request(EXISTS, &[1]), request(EXISTS, &[1])),
        ] {
            assert_eq!((translate(&mut frame), frame), (Some(()), expected));
        }
    }

    #[test]
    fn no_part_of_a_multi_is_passed_on() {
        let whole = multi(CREATE_2);
        assert!((0..whole.len()).all(|length| translate(&mut whole[..length].to_vec()).is_none()));
    }
}
