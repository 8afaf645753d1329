//! Kafka reads our files: its log tools read every file that our controller leaves, and a KRaft cluster boots from an
//! export.

mod boots;
mod dumps;

use cluster::InteropLab;
use diagnostics::Failure;

use super::PartFindings;

pub(super) async fn run(lab: &InteropLab, quick: bool) -> Result<PartFindings, Failure> {
    let mut findings = PartFindings::new();
    dumps::run(lab, quick, &mut findings).await?;
    boots::run(lab, quick, &mut findings).await?;
    Ok(findings)
}
