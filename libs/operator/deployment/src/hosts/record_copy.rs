//! The copy of the record of the migration on a controller's machine, which outlives our controllers there.

use std::io::{self, Read as _, Write as _};
use std::path::Path;

use control_protocol::record::RECORD_BYTES_MAX;
use diagnostics::Failure;
use flate2::Compression;
use flate2::read::GzDecoder;
use flate2::write::GzEncoder;
use metadata_core::shell_command;
use rollout::port::RecordCopy;

use super::ControllerHost;
use crate::machine::{ShellScript, checksum, encode};

fn compress(json: &[u8]) -> io::Result<Vec<u8>> {
    let mut encoder = GzEncoder::new(Vec::new(), Compression::fast());
    encoder.write_all(json)?;
    encoder.finish()
}

/// A file that would be longer than any record is cut off, so that it can't be parsed.
fn decompress(file: &[u8]) -> io::Result<Vec<u8>> {
    let mut json = Vec::new();
    GzDecoder::new(file).take(RECORD_BYTES_MAX as u64).read_to_end(&mut json)?;
    Ok(json)
}

impl ControllerHost<'_> {
    /// It is beside the folder of the data directories, because a rollback removes that one.
    fn locate_record(&self) -> String {
        let folder = Path::new(&self.file.controllers.data_directory).with_file_name("zk2kraft-record");
        format!("{}/{}.json.gz", folder.display(), self.file.cluster)
    }

    fn begin_record_script(&self) -> ShellScript {
        ShellScript::new(include_str!("record_copy.sh"))
            .for_user(&self.file.controllers.user)
            .with("record", self.locate_record())
    }

    fn describe_copy(&self, file: &[u8], json: Vec<u8>) -> RecordCopy {
        RecordCopy { location: format!("{} on {}", self.locate_record(), self.host()), checksum: checksum(file), json }
    }

    pub(crate) async fn read_record_copy(&self) -> Result<Option<RecordCopy>, Failure> {
        let script = self.begin_record_script().then(shell_command!("read_record"));
        let output = self.machine.run("read the record of the migration", &script).await?;
        let Some(file) = output.bytes("record") else { return Ok(None) };
        let json = decompress(file).map_err(|error| {
            Failure::damaged(format!("{} on {} is damaged", self.locate_record(), self.host()))
                .because(&error)
                .next("delete that file: the other machines have copies too")
        })?;
        Ok(Some(self.describe_copy(file, json)))
    }

    pub(crate) async fn save_record_copy(
        &self,
        json: &[u8],
        replaces: Option<&RecordCopy>,
    ) -> Result<Option<RecordCopy>, Failure> {
        let file = compress(json).map_err(Failure::from_error)?;
        let expected = replaces.map(|copy| copy.checksum.as_str()).unwrap_or_default();
        let script = self.begin_record_script().then(shell_command!("save_record {} {}", expected, encode(&file)));
        let output = self.machine.run("save the record of the migration", &script).await?;
        Ok(output.has("record-saved").then(|| self.describe_copy(&file, json.to_vec())))
    }

    pub(crate) async fn remove_record_copy(&self) -> Result<(), Failure> {
        let script = self.begin_record_script().then(shell_command!("remove_record"));
        self.machine.run("remove the record of the migration", &script).await.map(drop)
    }
}

#[cfg(test)]
mod on_files {
    use super::*;
    use crate::setup::example_file;

    #[tokio::test]
    async fn a_copy_is_only_replaced_by_a_writer_that_has_read_it() {
        let root = tempfile::tempdir().unwrap();
        let mut file = example_file();
        file.reach = "env".to_owned();
        file.controllers.user = nix::unistd::geteuid().to_string();
        file.controllers.data_directory = format!("{}/kafka-controller", root.path().display());
        let host = ControllerHost::list_all(&file).unwrap().remove(0);
        assert_eq!(host.read_record_copy().await.unwrap(), None);

        let first = host.save_record_copy(b"first", None).await.unwrap().unwrap();
        assert_eq!(host.save_record_copy(b"unaware", None).await.unwrap(), None);
        let second = host.save_record_copy(b"second", Some(&first)).await.unwrap().unwrap();
        assert_eq!(host.save_record_copy(b"late", Some(&first)).await.unwrap(), None);
        assert_eq!(host.read_record_copy().await.unwrap(), Some(second));

        std::fs::write(root.path().join("zk2kraft-record/id.json.gz"), "x").unwrap();
        assert!(host.read_record_copy().await.unwrap_err().what().ends_with("id.json.gz on a is damaged"));
        host.remove_record_copy().await.unwrap();
        assert_eq!(std::fs::read_dir(root.path()).unwrap().count(), 0);
    }
}
