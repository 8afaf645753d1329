//! The state that a store keeps beside the metadata, as lines of text (`docs/reference/formats.md`).

use std::collections::BTreeMap;
use std::str::FromStr;

use fencing::{StoreState, StoredClaim};
use metadata_core::id::{KRaftLeaderEpoch, NodeId, Offset, Position, TimestampMs};
use metadata_core::leadership::KraftLeadership;
use metadata_core::stored_format::{FormatVersion, UnreadableData};

/// The version of the state, and of the keys and values of all other rows.
const FORMAT: FormatVersion = FormatVersion(1);

/// The default is a store that was never written to.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(super) struct StateRow {
    /// Grows with each write, so that a delayed write never finds the state that it expects again.
    pub(super) revision: u64,
    /// The log whose mirror the store is.
    pub(super) mirror_of: Option<String>,
    pub(super) state: StoreState,
}

impl StateRow {
    pub(super) fn encode(&self) -> String {
        let StoreState { claim, position, is_synced } = self.state;
        let mut lines = vec![
            format!("version={}", FORMAT.0),
            format!("revision={}", self.revision),
            format!("end_offset={}", position.end_offset),
            format!("epoch={}", position.epoch),
            format!("synced={is_synced}"),
        ];
        if let Some(StoredClaim { holder, epoch_began, count }) = claim {
            lines.push(format!("claims={count}"));
            lines.push(format!("claim_node={}", holder.id));
            lines.push(format!("claim_epoch={}", holder.epoch));
            lines.extend(epoch_began.map(|began| format!("claim_epoch_began={}", began.0)));
        }
        lines.extend(self.mirror_of.iter().map(|log| format!("mirror_of={log}")));
        lines.join("\n")
    }

    pub(super) fn parse(bytes: &[u8]) -> Result<Self, UnreadableData> {
        let text = str::from_utf8(bytes).map_err(|_| UnreadableData::damaged("it is not text"))?;
        let lines = StateLines(text.lines().filter_map(|line| line.split_once('=')).collect());
        FORMAT.check(lines.require("version")?)?;

        let mut claim = None;
        if let Some(count) = lines.find("claims")? {
            let id = NodeId(lines.require("claim_node")?);
            let holder = KraftLeadership { id, epoch: KRaftLeaderEpoch(lines.require("claim_epoch")?) };
            claim = Some(StoredClaim { holder, epoch_began: lines.find("claim_epoch_began")?.map(TimestampMs), count });
        }
        let epoch = KRaftLeaderEpoch(lines.require("epoch")?);
        let position = Position { epoch, end_offset: Offset(lines.require("end_offset")?) };
        let state = StoreState { claim, position, is_synced: lines.require("synced")? };
        Ok(Self { revision: lines.require("revision")?, mirror_of: lines.find("mirror_of")?, state })
    }
}

struct StateLines<'a>(BTreeMap<&'a str, &'a str>);

impl StateLines<'_> {
    fn find<T: FromStr>(&self, name: &str) -> Result<Option<T>, UnreadableData> {
        let parsed = self.0.get(name).map(|value| value.parse()).transpose();
        parsed.map_err(|_| UnreadableData::damaged(format!("its line `{name}` has an invalid value")))
    }

    fn require<T: FromStr>(&self, name: &str) -> Result<T, UnreadableData> {
        self.find(name)?.ok_or_else(|| UnreadableData::damaged(format!("it has no line `{name}`")))
    }
}

#[cfg(test)]
mod tests {
    use metadata_core::error::ErrorKind;

    use super::*;

    const VERSION_1: &str = "version=1\nrevision=9\nend_offset=500\nepoch=2\nsynced=true\nclaims=4\nclaim_node=3000\n\
                             claim_epoch=3\nclaim_epoch_began=1700\nmirror_of=cluster/log";

    #[test]
    fn version_1_is_read_and_written_as_it_was_released() {
        let row = StateRow::parse(VERSION_1.as_bytes()).unwrap();
        assert_eq!(row.state.position, Position { epoch: KRaftLeaderEpoch(2), end_offset: Offset(500) });
        assert_eq!(row.encode(), VERSION_1);
        assert_eq!(StateRow::parse(StateRow::default().encode().as_bytes()), Ok(StateRow::default()));
    }

    #[test]
    fn an_unreadable_state_is_newer_or_damaged_and_never_new() {
        for (text, expected) in [
            (format!("{VERSION_1}\nadded=later"), Ok(())),
            ("version=2".to_owned(), Err(ErrorKind::Unsupported)),
            (String::new(), Err(ErrorKind::Corrupt)),
            (VERSION_1.replace("synced=true", "synced=1"), Err(ErrorKind::Corrupt)),
            (VERSION_1.replace("claim_node=3000\n", ""), Err(ErrorKind::Corrupt)),
        ] {
            let parsed = StateRow::parse(text.as_bytes());
            assert_eq!(parsed.map(drop).map_err(|why| why.at("it").kind()), expected, "{text}");
        }
    }
}
