//! Kafka reads our files: its log tools read every file that our controller leaves, and a KRaft cluster boots from an
//! export.

mod boots;
mod dumps;

use controller::failure::Failure;

use super::{InteropLab, PartFindings, PartOptions};

pub(super) async fn run(lab: &InteropLab, options: PartOptions) -> Result<PartFindings, Failure> {
    let mut findings = PartFindings::new();
    dumps::run(lab, options.quick, &mut findings).await?;
    boots::run(lab, options.quick, &mut findings).await?;
    Ok(findings)
}
