//! Appends under way: counts the unresolved ones, whether or not their receipts are still held.

use std::collections::VecDeque;
use std::future::poll_fn;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll, Wake, Waker};

use parking_lot::Mutex;

use crate::error::Result;
use crate::id::Position;
use crate::store::WriteReceipt;

/// An append: under way, answered, or with its answer taken.
enum AppendState {
    UnderWay(WriteReceipt),
    Answered(Option<Result<Position>>),
}

/// One append, which both the caller's receipt and the writer may wait for. Either of them drives it.
struct SharedAppend {
    append: Mutex<AppendState>,
    waiting: Mutex<Vec<Waker>>,
}

impl Wake for SharedAppend {
    fn wake(self: Arc<Self>) {
        let waiting = std::mem::take(&mut *self.waiting.lock());
        for waker in waiting {
            waker.wake();
        }
    }
}

impl SharedAppend {
    /// Ready once the append is answered. The answer is kept for [`Self::take`].
    fn poll(self: &Arc<Self>, cx: &mut Context<'_>) -> Poll<()> {
        {
            let mut waiting = self.waiting.lock();
            if !waiting.iter().any(|waker| waker.will_wake(cx.waker())) {
                waiting.push(cx.waker().clone());
            }
        }
        let mut append = self.append.lock();
        if let AppendState::UnderWay(receipt) = &mut *append {
            let wake_all = Waker::from(Arc::clone(self));
            let Poll::Ready(answer) = Pin::new(receipt).poll(&mut Context::from_waker(&wake_all)) else {
                return Poll::Pending;
            };
            *append = AppendState::Answered(Some(answer));
            drop(append);
            Arc::clone(self).wake();
        }
        Poll::Ready(())
    }

    /// Takes the answer, which is there only once.
    fn take(&self) -> Option<Result<Position>> {
        match &mut *self.append.lock() {
            AppendState::UnderWay(_) => None,
            AppendState::Answered(answer) => answer.take(),
        }
    }
}

/// The appends of one writer that may still be unresolved.
#[derive(Default)]
pub(super) struct InFlightAppends {
    appends: VecDeque<Arc<SharedAppend>>,
}

impl InFlightAppends {
    /// Counts an append until it is answered, and returns the receipt for the caller.
    pub(super) fn add(&mut self, receipt: WriteReceipt) -> WriteReceipt {
        let shared =
            Arc::new(SharedAppend { append: Mutex::new(AppendState::UnderWay(receipt)), waiting: Mutex::default() });
        self.appends.push_back(Arc::clone(&shared));
        WriteReceipt::new(poll_fn(move |cx| match shared.poll(cx) {
            // Polling after the answer never resolves; futures must not be polled again after they are ready.
            Poll::Ready(()) => match shared.take() {
                Some(answer) => Poll::Ready(answer),
                None => Poll::Pending,
            },
            Poll::Pending => Poll::Pending,
        }))
    }

    /// Waits until fewer than `max` are unresolved.
    pub(super) async fn wait_for_fewer_than(&mut self, max: usize) {
        poll_fn(|cx| {
            if self.appends.len() >= max {
                self.appends.retain(|append| append.poll(cx).is_pending());
            }
            if self.appends.len() < max { Poll::Ready(()) } else { Poll::Pending }
        })
        .await;
    }
}
