//! Small files that are replaced as a whole: a checksum followed by a value.

use std::path::Path;

use kafka_log::FileDamage;
use kafka_log::damage::LogError;
use kafka_log::disk::{DiskContext, DiskError, FileSystem};
use serde::Serialize;
use serde::de::DeserializeOwned;

use crate::codec::{self, CodecError, ValueKind};

/// Why a small file could not be written.
#[derive(Debug, thiserror::Error)]
pub(crate) enum ChecksummedFileError {
    #[error(transparent)]
    Disk(#[from] DiskError),
    #[error("can't encode {kind:?}: {source}")]
    Encode { kind: ValueKind, source: CodecError },
}

/// Durably replaces the file's value: after a crash it has either the old value or the new one.
pub(crate) fn write<T: Serialize>(
    disk: &FileSystem,
    path: &Path,
    kind: ValueKind,
    value: &T,
) -> Result<(), ChecksummedFileError> {
    Ok(disk.replace(path, &seal(kind, value)?)?)
}

/// Encodes a value, with its checksum in front.
pub(crate) fn seal<T: Serialize>(kind: ValueKind, value: &T) -> Result<Vec<u8>, ChecksummedFileError> {
    let value = codec::encode(kind, value).map_err(|source| ChecksummedFileError::Encode { kind, source })?;
    let mut bytes = crc32c::crc32c(&value).to_be_bytes().to_vec();
    bytes.extend(value);
    Ok(bytes)
}

/// The encoded value in what [`seal`] has returned, or what is wrong with it.
pub(crate) fn verify(sealed: &[u8]) -> Result<&[u8], String> {
    let (stored, value) = sealed.split_first_chunk::<4>().ok_or_else(|| "it is cut off".to_owned())?;
    let stored = u32::from_be_bytes(*stored);
    let computed = crc32c::crc32c(value);
    if stored != computed {
        return Err(format!("the checksum is {computed:08x}, but {stored:08x} is stored"));
    }
    Ok(value)
}

/// The value in the file, or `None` if there is no file.
pub(crate) fn read<T: DeserializeOwned>(path: &Path, kind: ValueKind) -> Result<Option<T>, LogError> {
    read_with(path, |value| codec::decode(kind, value))
}

/// As [`read`], for a value that has several versions.
pub(crate) fn read_with<T>(
    path: &Path,
    decode: impl FnOnce(&[u8]) -> Result<T, CodecError>,
) -> Result<Option<T>, LogError> {
    let bytes = match std::fs::read(path) {
        Err(error) if error.kind() == std::io::ErrorKind::NotFound => return Ok(None),
        other => other.context("read", path)?,
    };
    let damage = |reason: String| FileDamage { file: path.to_owned(), position: 0, offset: None, reason };
    let value = verify(&bytes).map_err(damage)?;
    decode(value).map(Some).map_err(|error| error.at(path, 0, "its content"))
}

#[cfg(test)]
mod tests {
    use std::assert_matches;

    use super::*;

    #[test]
    fn a_newer_version_or_an_unknown_seal_is_refused_and_is_not_damage() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("sidecar");
        let unknown_seal = codec::encode(ValueKind::Sidecar, &"h:1 - - frozen").unwrap();
        let rows = [
            (vec![1, 4, 2, 0], "format 2, and this build reads up to 1"),
            (unknown_seal, "the quorum's membership has the unknown word \"frozen\""),
        ];
        for (value, reason) in rows {
            std::fs::write(&path, [&crc32c::crc32c(&value).to_be_bytes()[..], &value].concat()).unwrap();
            let error = read::<crate::quorum::types::MemberAddress>(&path, ValueKind::Sidecar).unwrap_err();
            assert!(
                error.to_string().contains(&format!("sidecar was written by a newer zk2kraft: {reason}")),
                "{error}"
            );
            assert_eq!(metadata_core::error::Error::from(error).kind(), metadata_core::error::ErrorKind::Unsupported);
        }
    }

    #[test]
    fn a_value_comes_back_and_damage_is_named() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("value");
        assert_eq!(read::<u64>(&path, ValueKind::Vote).unwrap(), None);
        write(&FileSystem::default(), &path, ValueKind::Vote, &77u64).unwrap();
        assert_eq!(read::<u64>(&path, ValueKind::Vote).unwrap(), Some(77));
        let sound = std::fs::read(&path).unwrap();
        for at in 0..sound.len() {
            let mut flipped = sound.clone();
            flipped[at] ^= 1;
            std::fs::write(&path, flipped).unwrap();
            assert_matches!(read::<u64>(&path, ValueKind::Vote), Err(LogError::Damage(_)), "byte {at}");
            std::fs::write(&path, &sound[..at]).unwrap();
            assert_matches!(read::<u64>(&path, ValueKind::Vote), Err(LogError::Damage(_)), "cut at {at}");
        }
    }
}
