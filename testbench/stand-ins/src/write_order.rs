//! Decides whether the final value of a setting is consistent with the writes, and with what each client was told when.

/// How a write ended. Moments are numbered in order.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum WriteEnd {
    /// It has not ended: it may take effect at any time.
    Open,
    /// It was acknowledged to its client at this moment.
    Answered(u64),
    /// Its client got no answer. It took effect before this moment, or never will.
    Unanswered(u64),
    /// It was refused and has no effect.
    Refused,
}

/// A write of one setting. The value `None` deletes it.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct SettingWrite {
    /// The new value; `None` deletes the setting.
    pub value: Option<u32>,
    /// The moment of the request.
    pub began: u64,
    /// What came of the request.
    pub end: WriteEnd,
    /// A broker wrote back the value that it had read earlier, while it changed another setting in the same znode. No
    /// client requested it.
    pub(crate) is_undoing: bool,
}

impl SettingWrite {
    /// The state before all writes: no value.
    pub const FIRST: Self = Self { value: None, began: 0, end: WriteEnd::Answered(0), is_undoing: false };

    /// A request that has no answer yet.
    pub const fn begun(value: Option<u32>, began: u64) -> Self {
        Self { value, began, end: WriteEnd::Open, is_undoing: false }
    }

    /// A broker wrote this value back at this moment.
    pub const fn undone(value: Option<u32>, at: u64) -> Self {
        Self { value, began: at, end: WriteEnd::Answered(at), is_undoing: true }
    }

    /// Whether a client was told that it has succeeded.
    pub const fn is_acknowledged(&self) -> bool {
        matches!(self.end, WriteEnd::Answered(_)) && !self.is_undoing
    }
}

/// Where the final value of a setting comes from.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ValueOrigin {
    /// A write that no acknowledged write followed.
    LastWrite,
    /// A broker that wrote back what it had read, as brokers also do to each other.
    Undone,
    /// No valid source: an acknowledged write is lost, or an older value is back.
    Nowhere,
}

/// Where the value `found` comes from. A write follows another if it began after the other had ended.
pub fn origin(writes: &[SettingWrite], found: Option<u32>) -> ValueOrigin {
    let is_overwritten = |write: &SettingWrite| match write.end {
        WriteEnd::Open => false,
        WriteEnd::Answered(ended) | WriteEnd::Unanswered(ended) => {
            writes.iter().any(|other| other.is_acknowledged() && ended < other.began)
        }
        WriteEnd::Refused => true,
    };
    let last = |is_undoing: bool| {
        let mut writes = writes.iter().filter(|write| write.is_undoing == is_undoing && write.value == found);
        writes.any(|write| !is_overwritten(write))
    };
    if last(false) {
        ValueOrigin::LastWrite
    } else if last(true) {
        ValueOrigin::Undone
    } else {
        ValueOrigin::Nowhere
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_last_value_is_one_that_nothing_acknowledged_came_after() {
        let first = SettingWrite::FIRST;
        let write = |value, began, end| SettingWrite { end, ..SettingWrite::begun(value, began) };
        let set = |value, began, answered| write(Some(value), began, WriteEnd::Answered(answered));
        let undone = |at| SettingWrite::undone(None, at);
        let cases: [(&str, Vec<SettingWrite>, Option<u32>, ValueOrigin); 13] = [
            ("nothing was written", vec![first], None, ValueOrigin::LastWrite),
            ("one after the other", vec![first, set(1, 1, 2), set(2, 3, 4)], Some(2), ValueOrigin::LastWrite),
            ("the first is back", vec![first, set(1, 1, 2), set(2, 3, 4)], Some(1), ValueOrigin::Nowhere),
            ("both at once", vec![first, set(1, 1, 4), set(2, 2, 3)], Some(1), ValueOrigin::LastWrite),
            (
                "no answer yet",
                vec![first, SettingWrite::begun(Some(1), 1), set(2, 3, 4)],
                Some(1),
                ValueOrigin::LastWrite,
            ),
            ("and it was not done", vec![first, SettingWrite::begun(Some(1), 1)], None, ValueOrigin::LastWrite),
            (
                "no answer ever",
                vec![first, set(1, 1, 2), write(None, 3, WriteEnd::Unanswered(4))],
                None,
                ValueOrigin::LastWrite,
            ),
            (
                "no answer ever, and another came after it",
                vec![first, write(None, 1, WriteEnd::Unanswered(2)), set(2, 3, 4)],
                None,
                ValueOrigin::Nowhere,
            ),
            (
                "it was refused",
                vec![first, set(1, 1, 2), write(None, 3, WriteEnd::Refused)],
                None,
                ValueOrigin::Nowhere,
            ),
            (
                "it was refused, and not done",
                vec![first, set(1, 1, 2), write(None, 3, WriteEnd::Refused)],
                Some(1),
                ValueOrigin::LastWrite,
            ),
            ("a broker wrote it back", vec![first, set(1, 1, 2), undone(3)], None, ValueOrigin::Undone),
            ("before the answer", vec![first, set(1, 1, 4), undone(3)], None, ValueOrigin::Undone),
            (
                "and a client wrote again",
                vec![first, set(1, 1, 2), undone(3), set(5, 4, 5)],
                None,
                ValueOrigin::Nowhere,
            ),
        ];
        for (what, writes, found, expected) in cases {
            assert_eq!(origin(&writes, found), expected, "{what}");
        }
    }
}
