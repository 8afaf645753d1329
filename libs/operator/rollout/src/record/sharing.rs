//! Keeps a run's copy of the record in step with those of the controllers and of their machines.

use std::cell::RefCell;
use std::collections::BTreeMap;

use control_protocol::record::{
    DatedAnswer, RECORD_WRITE_BYTES_MAX, RecordChange, RecordCursor, RecordPage, RecordWriteOutcome, WatchReport,
};
use control_protocol::{ProgramBuild, explain_store_error};
use diagnostics::{AcceptedFindings, Failure};
use futures::future::try_join_all;
use metadata_core::id::NodeId;
use metadata_core::stored_format::UnreadableData;
use tokio::sync::Mutex;

use super::{
    ClientIdentity, GivenAcceptance, MigrationRecord, MigrationStep, RecordEntry, RecordedClient, RecordedEvent,
};
use crate::port::RecordCopy;
use crate::port::timed::{QUERY, WORK};
use crate::{ControllerSurvey, Rollout};

/// How often a write is tried if other operators keep changing the same entries.
const CONFLICTS_MAX: usize = 8;

/// The copies that the last survey of the controllers has shown to be within reach.
#[derive(Debug, Clone, Default)]
pub(crate) struct RecordReach {
    has_leader: bool,
    /// Whether a controller has an older build, or may get it back. It could not read what we would write.
    is_being_updated: bool,
    /// Whether the quorum has the only complete copy: from the takeover until the hand-over.
    is_quorum_needed: bool,
    is_handed_over: bool,
    machines: Vec<(NodeId, String)>,
}

impl RecordReach {
    pub(crate) fn of(survey: &ControllerSurvey) -> Self {
        let is_handed_over = survey.is_any_handed_over();
        Self {
            has_leader: survey.leader().is_some() && !is_handed_over,
            is_being_updated: survey
                .machines
                .iter()
                .any(|machine| machine.has_older_build() || machine.has_kept_files()),
            is_quorum_needed: !is_handed_over && (survey.is_in_charge() || survey.can_be_undone().is_none()),
            is_handed_over,
            machines: survey.reachable().iter().map(|machine| (machine.id, machine.host.clone())).collect(),
        }
    }
}

/// A run's copy of the record, and what it knows of the others.
#[derive(Default)]
pub(crate) struct RecordKeeper {
    pub(crate) copy: RefCell<MigrationRecord>,
    pub(crate) reach: RefCell<Option<RecordReach>>,
    /// Held during each exchange, because several brokers may be prepared at the same time.
    others: Mutex<OtherCopies>,
}

#[derive(Default)]
struct OtherCopies {
    /// `None` until the folder was read; then what its `zk2kraft.toml` accepts, or why its copy can't be used.
    folder: Option<Result<AcceptedFindings, Failure>>,
    /// Whether the last attempt to read the shared copies has succeeded.
    is_fetched: bool,
    cursor: RecordCursor,
    at_quorum: BTreeMap<String, (u64, RecordEntry)>,
    on_machines: BTreeMap<NodeId, RecordCopy>,
}

impl Rollout<'_> {
    /// Merges all copies, adds these clients and what this run accepts, stores the result, and returns it. If the controllers
    /// can't be asked, a warning says so.
    ///
    /// # Errors
    /// The folder's copy can't be read.
    pub async fn record_check(&self, clients: Vec<ClientIdentity>) -> Result<MigrationRecord, Failure> {
        self.read_folder_record()?;
        let first_read_ms = self.console.read_clock().0;
        for identity in clients {
            self.record.copy.borrow_mut().add_client(RecordedClient { identity, first_read_ms, was_served: false });
        }
        self.share_record_or_warn().await;
        Ok(self.copy_record())
    }

    /// The record as this run last had it.
    pub(crate) fn copy_record(&self) -> MigrationRecord {
        self.record.copy.borrow().clone()
    }

    pub(crate) fn find_last_event(&self, is_wanted: impl Fn(MigrationStep) -> bool) -> Option<RecordedEvent> {
        self.record.copy.borrow().list_events().into_iter().rfind(|event| is_wanted(event.step)).cloned()
    }

    /// Stores an answer for the controllers' metrics; `None` keeps the earlier one. A failure is printed as a warning.
    pub async fn publish_watch(&self, clients_harmed: Option<bool>, rollback_would_work: Option<bool>) {
        let at_ms = self.console.read_clock().0;
        let date = |answer: Option<bool>| answer.map(|is_true| DatedAnswer { at_ms, is_true });
        let report =
            WatchReport { clients_harmed: date(clients_harmed), rollback_would_work: date(rollback_would_work) };
        if report != WatchReport::default() {
            self.record.copy.borrow_mut().add(RecordEntry::Watch(report));
        }
        self.share_record_or_warn().await;
    }

    /// Adds a step that has ended to this run's copy.
    pub(crate) fn note_step(&self, step: MigrationStep, failure: Option<&Failure>) {
        let mut record = self.record.copy.borrow_mut();
        // The order of the steps must not depend on two operators' clocks.
        let after_last_ms = record.list_events().last().map(|last| last.at_ms.saturating_add(1));
        record.add_event(RecordedEvent {
            at_ms: self.console.read_clock().0.max(after_last_ms.unwrap_or_default()),
            operator: self.console.name_operator(),
            build: ProgramBuild::own().clone(),
            step,
            failure: failure.map(|failure| failure.what().to_owned()),
        });
    }

    /// Records that the controllers have this build, unless that is known.
    ///
    /// # Errors
    /// As [`Self::share_record`].
    pub(crate) async fn record_build(&self) -> Result<(), Failure> {
        self.fetch_record().await?;
        let last = self.find_last_event(|step| step == MigrationStep::Build);
        if last.is_none_or(|event| event.build != *ProgramBuild::own()) {
            self.note_step(MigrationStep::Build, None);
        }
        self.share_record().await
    }

    /// Brings this run's copy up to date.
    ///
    /// # Errors
    /// A shared copy can't be read, so this run may lack what other operators have seen.
    pub(crate) async fn fetch_record(&self) -> Result<(), Failure> {
        self.fetch_into(&mut *self.record.others.lock().await).await
    }

    /// Gives the other copies what only this run has.
    ///
    /// # Errors
    /// One of them can't be read or written. The folder's is written all the same.
    pub(crate) async fn share_record(&self) -> Result<(), Failure> {
        self.store_record(false).await
    }

    /// For commands that must work whatever has become of the record, such as `status` and `rollback`.
    pub(crate) async fn share_record_or_warn(&self) {
        self.warn_if_unshared(self.share_record().await);
    }

    /// Also puts a copy on each controller's machine, because the controllers' log is about to go.
    pub(crate) async fn leave_record_on_machines(&self) {
        self.record.others.lock().await.is_fetched = false;
        self.warn_if_unshared(self.store_record(true).await);
    }

    /// Saves only the folder's copy, at a moment when the controllers are not expected to answer.
    pub(crate) async fn save_record_in_folder(&self) {
        self.warn_if_unshared(self.save_in_folder(&*self.record.others.lock().await));
    }

    /// Removes the copies on the controllers' machines, once the folder has all that they have.
    pub(crate) async fn remove_record_copies(&self) -> Result<(), Failure> {
        let mut others = self.record.others.lock().await;
        self.fetch_into(&mut others).await?;
        self.save_in_folder(&others)?;
        let machines = self.find_record_reach().await.machines;
        let removals = machines.iter().filter(|(id, _)| others.on_machines.contains_key(id)).map(|(id, host)| {
            self.controllers
                .call(format!("the removal of the record from {host}"), QUERY, |port| port.remove_record_copy(*id))
        });
        try_join_all(removals).await?;
        others.on_machines.clear();
        Ok(())
    }

    pub(crate) fn warn_if_unshared(&self, shared: Result<(), Failure>) {
        if let Err(failure) = shared {
            let line = format!("WARNING: the record of the migration was not brought up to date: {failure:#}");
            if self.verdicts.borrow_mut().lines.insert(line.clone()) {
                self.console.print(&line);
            }
        }
    }

    async fn find_record_reach(&self) -> RecordReach {
        let known = self.record.reach.borrow().clone();
        match known {
            Some(reach) => reach,
            None => RecordReach::of(&self.survey_controllers().await),
        }
    }

    async fn fetch_into(&self, others: &mut OtherCopies) -> Result<(), Failure> {
        let mut opened = None;
        if others.folder.is_none() {
            let read = self.read_folder_copy();
            opened = Some(read.map(|(saved, accepted_before)| {
                self.adopt_all(saved);
                accepted_before
            }));
        }
        let fetched = self.fetch_shared(others).await;
        others.is_fetched = fetched.is_ok();

        // This comes after the shared copies, which may show that a colleague has given the same acceptance.
        if let Some(opened) = opened {
            let before = opened.clone().unwrap_or_default();
            let author = (&*self.console.name_operator(), self.console.read_clock().0);
            let in_file = self.record.copy.borrow_mut().note_acceptances(&self.list_given(), before.as_ref(), author);
            others.folder = Some(opened.map(|_| in_file));
        }
        fetched
    }

    /// Everything that this run accepts, even if its caller has not said where that comes from.
    fn list_given(&self) -> Vec<GivenAcceptance> {
        let mut given = self.options.acceptances.clone();
        for acceptance in self.accepted().iter() {
            if given.iter().all(|known| known.acceptance != *acceptance) {
                given.push(GivenAcceptance { acceptance: acceptance.clone(), reason: None, is_in_file: false });
            }
        }
        given
    }

    fn adopt_all(&self, other: MigrationRecord) {
        let mut record = self.record.copy.borrow_mut();
        for entry in other.entries.into_values() {
            record.adopt(entry);
        }
    }

    async fn fetch_shared(&self, others: &mut OtherCopies) -> Result<(), Failure> {
        let reach = self.find_record_reach().await;
        if !reach.is_quorum_needed {
            self.fetch_from_machines(&reach, others).await?;
        }
        if !reach.has_leader {
            return if reach.is_quorum_needed { Err(refuse_without_leader()) } else { Ok(()) };
        }
        match self.fetch_from_quorum(others).await {
            Err(_) if reach.is_being_updated => {
                Err(Failure::blocked("the controllers have an older build, and no record")
                    .next("`zk2kraft migrate --until controllers` updates them"))
            }
            fetched => fetched,
        }
    }

    async fn fetch_from_quorum(&self, others: &mut OtherCopies) -> Result<(), Failure> {
        loop {
            let after = others.cursor.clone();
            let RecordPage { entries, next, is_last } =
                self.leader.call("the record of the migration", QUERY, |port| port.read_record(&after)).await?;
            if next.log != after.log {
                others.at_quorum.clear();
            }
            for stored in entries {
                let entry = RecordEntry::from_value(&stored.key, stored.value).map_err(|error| {
                    Failure::failed("the controllers' record of the migration has an entry that this build can't read")
                        .because(&error)
                        .next(metadata_core::stored_format::USE_NEWER_BUILD)
                })?;
                self.record.copy.borrow_mut().adopt(entry.clone());
                others.at_quorum.insert(stored.key, (stored.revision, entry));
            }
            others.cursor = next;
            if is_last {
                return Ok(());
            }
        }
    }

    async fn fetch_from_machines(&self, reach: &RecordReach, others: &mut OtherCopies) -> Result<(), Failure> {
        if !self.controllers.call_locally(|port| port.keeps_record_copies()) {
            return Ok(());
        }
        let reads = reach.machines.iter().map(|(id, host)| {
            self.controllers.call(format!("the record on {host}"), WORK, |port| port.read_record_copy(*id))
        });
        let copies = try_join_all(reads).await?;
        others.on_machines.clear();
        for ((id, _), copy) in reach.machines.iter().zip(copies) {
            let Some(copy) = copy else { continue };
            self.adopt_all(
                MigrationRecord::parse(&copy.json).map_err(|why| explain_unreadable_copy(&copy.location, &why))?,
            );
            others.on_machines.insert(*id, copy);
        }
        Ok(())
    }

    async fn store_record(&self, creates_copies: bool) -> Result<(), Failure> {
        let mut others = self.record.others.lock().await;
        let shared = self.store_shared(&mut others, creates_copies).await;
        self.save_in_folder(&others).and(shared)
    }

    fn save_in_folder(&self, others: &OtherCopies) -> Result<(), Failure> {
        match &others.folder {
            Some(accepted_here) => self.save_folder_copy(&self.record.copy.borrow(), &accepted_here.clone()?),
            None => Ok(()),
        }
    }

    async fn store_shared(&self, others: &mut OtherCopies, creates_copies: bool) -> Result<(), Failure> {
        for _ in 0..CONFLICTS_MAX {
            if !others.is_fetched {
                self.fetch_into(others).await?;
            }
            // Until the writes are known to have succeeded, the revisions that we have may be outdated.
            others.is_fetched = false;
            let reach = self.find_record_reach().await;
            let mut is_stored = true;
            if creates_copies || reach.is_handed_over {
                if reach.is_quorum_needed {
                    self.fetch_from_machines(&reach, others).await?;
                }
                is_stored &= self.write_to_machines(&reach, others, creates_copies).await?;
            }
            if reach.has_leader && !reach.is_being_updated {
                is_stored &= self.write_to_quorum(others).await?;
            } else if reach.is_quorum_needed && !reach.has_leader {
                return Err(refuse_without_leader());
            }
            if is_stored {
                others.is_fetched = true;
                return Ok(());
            }
        }
        Err(Failure::blocked("other commands keep changing the record of the migration")
            .next("run the same command again")
            .temporary())
    }

    /// Returns whether the quorum has all entries now. If not, another command has changed one of them.
    async fn write_to_quorum(&self, others: &mut OtherCopies) -> Result<bool, Failure> {
        let batches = plan_writes(&self.record.copy.borrow(), &others.at_quorum)?;
        for batch in batches {
            let (changes, entries): (Vec<_>, Vec<_>) = batch.into_iter().unzip();
            let log = others.cursor.log.clone();
            let what = "a change of the record of the migration";
            match self.leader.call(what, QUERY, |port| port.write_record(&log, &changes)).await? {
                RecordWriteOutcome::Written { first_revision } => {
                    for (revision, entry) in (first_revision..).zip(entries) {
                        others.at_quorum.insert(entry.key(), (revision, entry));
                    }
                }
                RecordWriteOutcome::Conflict => return Ok(false),
                RecordWriteOutcome::Full => {
                    return Err(Failure::blocked("the controllers' record of the migration is full")
                        .next("see its limits in docs/design/record.md, and report how it has come to exceed them"));
                }
            }
        }
        Ok(true)
    }

    /// As [`Self::write_to_quorum`]. A machine without a copy only gets one with `creates_copies`, so that none comes back
    /// after its removal.
    async fn write_to_machines(
        &self,
        reach: &RecordReach,
        others: &mut OtherCopies,
        creates_copies: bool,
    ) -> Result<bool, Failure> {
        if !self.controllers.call_locally(|port| port.keeps_record_copies()) {
            return Ok(true);
        }
        let json = self.record.copy.borrow().to_json()?;
        let is_due = |id: &NodeId| others.on_machines.get(id).map_or(creates_copies, |copy| copy.json != json);
        let due = Vec::from_iter(reach.machines.iter().filter(|(id, _)| is_due(id)));
        let writes = due.iter().map(|(id, host)| {
            let replaced = others.on_machines.get(id);
            self.controllers.call(format!("the copy of the record to {host}"), WORK, {
                let json = &json;
                move |port| port.save_record_copy(*id, json, replaced)
            })
        });
        let written = try_join_all(writes).await?;

        let is_stored = written.iter().all(Option::is_some);
        for ((id, _), copy) in due.into_iter().zip(written) {
            others.on_machines.extend(copy.map(|copy| (*id, copy)));
        }
        Ok(is_stored)
    }
}

fn refuse_without_leader() -> Failure {
    Failure::blocked("no controller leads, so the record of the migration can't be used")
        .next("run the same command again when one does")
        .temporary()
}

fn explain_unreadable_copy(location: &str, why: &UnreadableData) -> Failure {
    explain_store_error(why.at(location)).next(why.choose_step("delete that file: the other machines have copies too"))
}

/// The writes that give the quorum what it lacks, in batches that each fit into a request.
pub(super) fn plan_writes(
    record: &MigrationRecord,
    at_quorum: &BTreeMap<String, (u64, RecordEntry)>,
) -> Result<Vec<Vec<(RecordChange, RecordEntry)>>, Failure> {
    // What a change adds to its key and its value in a request.
    const FRAME_BYTES: usize = 64;
    let mut batches = Vec::new();
    let mut batch = Vec::new();
    let mut bytes = 0;
    for (key, entry) in &record.entries {
        let stored = at_quorum.get(key);
        if stored.is_some_and(|(_, stored)| stored == entry) {
            continue;
        }
        let value = entry.to_value().map_err(Failure::from_error)?;
        let size = key.len() + value.to_string().len() + FRAME_BYTES;
        if bytes + size > RECORD_WRITE_BYTES_MAX && !batch.is_empty() {
            batches.push(std::mem::take(&mut batch));
            bytes = 0;
        }
        bytes += size;
        let replaces = stored.map(|(revision, _)| *revision);
        batch.push((RecordChange { key: key.clone(), replaces, value }, entry.clone()));
    }
    if !batch.is_empty() {
        batches.push(batch);
    }
    Ok(batches)
}
