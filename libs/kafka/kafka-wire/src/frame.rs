//! Frames: a length, followed by that many bytes.

use std::io;
use std::time::Duration;

use bytes::{BufMut as _, Bytes, BytesMut};
use tokio::io::{AsyncRead, AsyncReadExt as _};
use tokio::time::timeout;

use crate::error::ConnectionError;

/// The largest request that is accepted. Kafka's `socket.request.max.bytes` is 100 MiB, because of messages; the
/// largest request to a controller moves about ten thousand partitions.
pub const REQUEST_BYTES_MAX: usize = 2 << 20;

/// The time limit for the length and API key of a request, from its first byte. The rest gets the same time again.
const REQUEST_WITHIN: Duration = Duration::from_secs(30);

/// Memory is allocated in steps of this size, so that a client gets none by merely announcing a large request.
const CHUNK_BYTES: usize = 64 << 10;

/// The size of the length that precedes each frame.
const LENGTH_BYTES: usize = 4;

/// Why there is no next frame.
#[derive(Debug, thiserror::Error)]
pub(crate) enum FrameError {
    #[error("no request for {} s", .0.as_secs())]
    Idle(Duration),
    #[error("a request was not complete within {} s", REQUEST_WITHIN.as_secs())]
    Slow,
    #[error("a request has {0} bytes; at most {REQUEST_BYTES_MAX} are accepted")]
    Length(i32),
    #[error("the connection ended within a request")]
    Truncated,
    #[error(transparent)]
    Io(#[from] io::Error),
}

/// A frame with the output of `encode`.
pub(crate) fn encode_frame(
    encode: impl FnOnce(&mut BytesMut) -> Result<(), ConnectionError>,
) -> Result<Bytes, ConnectionError> {
    let mut frame = BytesMut::new();
    frame.put_i32(0);
    encode(&mut frame)?;
    let length = i32::try_from(frame.len() - LENGTH_BYTES).map_err(ConnectionError::new)?;
    frame[..LENGTH_BYTES].copy_from_slice(&length.to_be_bytes());
    Ok(frame.freeze())
}

/// The beginning of a frame, which is enough to decide whether memory for the rest may be allocated now.
pub(crate) struct FrameStart {
    /// The size of the frame without its length, in bytes.
    pub(crate) length: usize,
    /// Its first two bytes, which are the API key; fewer if it is shorter.
    pub(crate) key: BytesMut,
}

impl FrameStart {
    /// Reads the beginning of the next frame; `None` at the end of the connection.
    pub(crate) async fn read(
        stream: &mut (impl AsyncRead + Unpin),
        idle_max: Duration,
    ) -> Result<Option<Self>, FrameError> {
        // The connection may be idle until the first byte arrives.
        let mut length = [0; LENGTH_BYTES];
        let first = timeout(idle_max, stream.read(&mut length[..1])).await.map_err(|_| FrameError::Idle(idle_max))?;
        match first {
            Ok(0) => return Ok(None),
            // TLS ended without a close_notify. Between two requests nothing can be missing.
            Err(error) if error.kind() == io::ErrorKind::UnexpectedEof => return Ok(None),
            first => first?,
        };

        let start = async {
            stream.read_exact(&mut length[1..]).await.map_err(classify_read_error)?;
            let announced = i32::from_be_bytes(length);
            let length = usize::try_from(announced).ok().filter(|length| *length <= REQUEST_BYTES_MAX);
            let length = length.ok_or(FrameError::Length(announced))?;
            let mut key = BytesMut::zeroed(length.min(2));
            stream.read_exact(&mut key).await.map_err(classify_read_error)?;
            Ok(Some(Self { length, key }))
        };
        timeout(REQUEST_WITHIN, start).await.unwrap_or(Err(FrameError::Slow))
    }

    /// Reads the rest, and returns the frame without its length.
    pub(crate) async fn finish(self, stream: &mut (impl AsyncRead + Unpin)) -> Result<Bytes, FrameError> {
        let Self { length, key: mut frame } = self;
        let rest = async {
            while frame.len() < length {
                let room = (length - frame.len()).min(CHUNK_BYTES);
                frame.reserve(room);
                if (&mut *stream).take(room as u64).read_buf(&mut frame).await? == 0 {
                    return Err(FrameError::Truncated);
                }
            }
            Ok(frame.freeze())
        };
        timeout(REQUEST_WITHIN, rest).await.unwrap_or(Err(FrameError::Slow))
    }
}

fn classify_read_error(error: io::Error) -> FrameError {
    match error.kind() {
        io::ErrorKind::UnexpectedEof => FrameError::Truncated,
        _ => FrameError::Io(error),
    }
}

#[cfg(test)]
mod tests {
    use std::assert_matches;

    use super::*;

    const IDLE: Duration = Duration::from_secs(600);

    async fn next_frame(stream: &mut (impl AsyncRead + Unpin), idle: Duration) -> Result<Option<Bytes>, FrameError> {
        let Some(start) = FrameStart::read(stream, idle).await? else { return Ok(None) };
        start.finish(stream).await.map(Some)
    }

    async fn read(bytes: &[u8]) -> Result<Option<Bytes>, FrameError> {
        let mut bytes = bytes;
        next_frame(&mut bytes, IDLE).await
    }

    #[tokio::test]
    async fn frames_are_read_whole_or_not_at_all() {
        assert_eq!(read(&[0, 0, 0, 2, 7, 8, 9]).await.unwrap().unwrap(), [7, 8][..]);
        assert!(read(&[0, 0, 0, 0]).await.unwrap().unwrap().is_empty());
        assert!(read(&[]).await.unwrap().is_none());
        for half in [&[0][..], &[0, 0, 0], &[0, 0, 0, 2], &[0, 0, 0, 2, 7]] {
            assert_matches!(read(half).await, Err(FrameError::Truncated), "{half:?}");
        }
        for long in [[0xff; 4], [0x7f, 0xff, 0xff, 0xff], [0, 0x20, 0, 1], *b"GET "] {
            assert_matches!(read(&long).await, Err(FrameError::Length(_)), "{long:?}");
        }
        let long = [&(REQUEST_BYTES_MAX as i32).to_be_bytes()[..], &vec![5; REQUEST_BYTES_MAX]].concat();
        assert_eq!(read(&long).await.unwrap().unwrap().len(), REQUEST_BYTES_MAX);
    }

    #[tokio::test(start_paused = true)]
    async fn who_says_nothing_or_stops_midway_is_not_waited_for_for_ever() {
        let (mut ours, theirs) = tokio::io::duplex(64);
        assert_matches!(next_frame(&mut ours, IDLE).await, Err(FrameError::Idle(_)));
        drop(theirs);
        let (mut ours, mut theirs) = tokio::io::duplex(64);
        tokio::io::AsyncWriteExt::write_all(&mut theirs, &[0, 0, 0, 9, 1]).await.unwrap();
        assert_matches!(next_frame(&mut ours, IDLE).await, Err(FrameError::Slow));
    }
}
