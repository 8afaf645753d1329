//! The ports of one run of a command.

mod brokers;
mod cluster;
mod controllers;
mod leader;
mod operator_steps;

use std::cell::{Cell, RefCell};
use std::future::pending;
use std::time::Duration;

use async_trait::async_trait;
use diagnostics::Failure;
use rollout::port::OperatorConsole;
use tokio::sync::watch;
use tokio::time::{Instant, sleep};

use crate::world::{SimWorld, fail_fixably};

const LATENCY: Duration = Duration::from_millis(50);

/// What happens to one call.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum CallFault {
    Refusal,
    /// It takes effect, and fails all the same.
    LostAnswer,
    /// It never arrives.
    Hang,
    /// It takes effect, and its caller is killed.
    Kill,
    CtrlC,
    /// It arrives after 50 s. A switch does so although its caller is killed.
    Delay,
}

impl CallFault {
    pub(crate) const ALL: [Self; 6] =
        [Self::Refusal, Self::LostAnswer, Self::Hang, Self::Kill, Self::CtrlC, Self::Delay];
    const DELAY: Duration = Duration::from_secs(50);
}

pub(crate) struct SimPorts<'a> {
    pub(crate) world: &'a RefCell<SimWorld>,
    name: String,
    /// How long each question stays on the screen.
    hesitation: Duration,
    /// When the operator has last read a line, or answered.
    pub(crate) last_line: Cell<Instant>,
    /// What this run has printed.
    pub(crate) screen: RefCell<Vec<String>>,
    operator_steps: RefCell<Vec<operator_steps::OperatorStep>>,
    is_killed: watch::Sender<bool>,
    is_interrupted: watch::Sender<bool>,
}

impl<'a> SimPorts<'a> {
    pub(crate) fn new(world: &'a RefCell<SimWorld>, name: String, hesitation: Duration) -> Self {
        Self {
            world,
            screen: RefCell::default(),
            name,
            hesitation,
            last_line: Cell::new(Instant::now()),
            operator_steps: RefCell::default(),
            is_killed: watch::Sender::default(),
            is_interrupted: watch::Sender::default(),
        }
    }

    pub(crate) async fn wait_until_killed(&self) {
        _ = self.is_killed.subscribe().wait_for(|is_killed| *is_killed).await;
    }

    async fn die<T>(&self) -> T {
        self.is_killed.send_replace(true);
        pending().await
    }

    fn draw_fault(&self, call: &str) -> Option<CallFault> {
        let world = &mut *self.world.borrow_mut();
        world.calls += 1;
        world
            .call_faults
            .remove(&world.calls)
            .inspect(|fault| world.cover(fault, format_args!("in {call} of {}", self.name)))
    }

    async fn call<T>(
        &self,
        name: &str,
        effect: impl FnOnce(&mut SimWorld) -> Result<T, Failure>,
    ) -> Result<T, Failure> {
        self.call_with(self.draw_fault(name), effect).await
    }

    async fn call_with<T>(
        &self,
        fault: Option<CallFault>,
        effect: impl FnOnce(&mut SimWorld) -> Result<T, Failure>,
    ) -> Result<T, Failure> {
        sleep(LATENCY).await;
        match fault {
            Some(CallFault::Refusal) => return Err(fail_fixably("the connection was refused")),
            Some(CallFault::Hang) => pending().await,
            Some(CallFault::Delay) => sleep(CallFault::DELAY).await,
            Some(CallFault::CtrlC) => _ = self.is_interrupted.send_replace(true),
            _ => {}
        }
        let result = {
            let world = &mut *self.world.borrow_mut();
            let result = effect(world);
            world.quorum.advance();
            world.note_truths();
            result
        };
        match fault {
            Some(CallFault::LostAnswer) => Err(fail_fixably("the connection has broken")),
            Some(CallFault::Kill) => self.die().await,
            _ => result,
        }
    }
}

#[async_trait(?Send)]
impl OperatorConsole for SimPorts<'_> {
    fn name_run(&self) -> String {
        self.name.clone()
    }

    fn name_operator(&self) -> String {
        // The name of a run is that of its operator, and a number.
        self.name.split(' ').next().unwrap_or_default().to_owned()
    }

    fn read_clock(&self) -> metadata_core::id::TimestampMs {
        metadata_core::id::TimestampMs(0)
    }

    fn print(&self, line: &str) {
        self.screen.borrow_mut().push(line.to_owned());
        self.last_line.set(Instant::now());
    }

    fn print_event(&self, line: &str) {
        self.print(line);
        self.world.borrow_mut().note(format_args!("{}: {line}", self.name));
    }

    async fn confirm(&self, question: &str, _: &'static str) -> Result<(), Failure> {
        self.print_event(question);
        self.last_line.set(Instant::now() + self.hesitation);
        sleep(self.hesitation).await;
        Ok(())
    }

    async fn wait_for_interrupt(&self) {
        _ = self.is_interrupted.subscribe().wait_for(|is_interrupted| *is_interrupted).await;
    }

    fn save_report(&self, _: &str) -> Result<String, Failure> {
        Ok("report.html".to_owned())
    }

    fn save_audit_log(&self, _: &[u8]) -> Result<(), Failure> {
        Ok(())
    }
}
