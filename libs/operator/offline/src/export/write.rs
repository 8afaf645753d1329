//! Writes what an export has planned.

use std::path::Path;

use control_protocol::explain_store_error;
use data_directory::data_dir::create_private_dir;
use diagnostics::Failure;
use kafka_log::{BACKUP, convert, write_full_directory, write_topic_id};

use super::volumes::list_conversion_steps;
use super::{ExportPlan, ExportRequest, combined};

/// Writes everything. The controller's directory comes last, so a complete controller directory means a complete
/// export.
/// `on_convert` is called with each log directory before it is converted for a separate controller. It blocks.
///
/// # Errors
/// A file can't be written. Then the export can be repeated.
pub fn write_export(request: &ExportRequest, plan: &ExportPlan, on_convert: &dyn Fn(&Path)) -> Result<(), Failure> {
    if let Some(quorum) = &plan.quorum {
        let steps =
            list_conversion_steps(&plan.checked_brokers, &quorum.metadata_dirs, &plan.prepared.image, &plan.cluster_id);
        return combined::run_steps(steps);
    }
    if request.convert_brokers {
        convert_brokers(plan, on_convert)?;
    }
    let Some(dir) = &request.data_dir else { return Ok(()) };
    create_private_dir(dir)?;
    write_full_directory(dir, &plan.properties, &plan.prepared.image).map_err(|error| {
        explain_store_error(error)
            .while_doing(format!("can't write {}", dir.display()))
            .next("the directory is incomplete, and no controller starts on it; run the same command again")
    })
}

fn convert_brokers(plan: &ExportPlan, on_convert: &dyn Fn(&Path)) -> Result<(), Failure> {
    let failed = |dir: &Path, error: metadata_core::error::Error| {
        explain_store_error(error).while_doing(format!("can't convert {}", dir.display())).next(format!(
            "run the same command again, or undo it: rename {BACKUP} to meta.properties in each directory that has it, and delete \
             meta.properties in those that were new"
        ))
    };
    for missing in &plan.checked_brokers.without_topic_id {
        write_topic_id(&missing.dir, &missing.replica, missing.topic_id)
            .map_err(|error| failed(&missing.dir.join(&missing.replica), error))?;
    }
    for conversion in plan.checked_brokers.conversions.iter().filter(|conversion| !conversion.is_done) {
        on_convert(&conversion.dir);
        convert(&conversion.dir, conversion.broker, &plan.cluster_id, conversion.directory_id)
            .map_err(|error| failed(&conversion.dir, error))?;
    }
    Ok(())
}
