//! How the figures grow with the cluster: a table, and a chart of one of them.

use std::path::Path;

use diagnostics::Failure;
use plotters::prelude::*;

use super::report::{FleetReport, RestartFigures};

const SIZE: (u32, u32) = (800, 420);

const TEXT: (&str, u32) = ("sans-serif", 15);

/// The table, in Markdown. Figures that were not measured are dashes.
pub(crate) fn table(fleets: &[FleetReport]) -> Vec<String> {
    let mut lines = vec![
        "| brokers | partitions | controllers | every broker is up to date | without a controller | leader and broker die | a restart | memory |".to_owned(),
        "| --- | --- | --- | --- | --- | --- | --- | --- |".to_owned(),
    ];
    lines.extend(fleets.iter().map(|fleet| {
        let seconds = |figure: Option<f64>| match figure {
            Some(figure) => format!("{figure:.1} s"),
            None => "-".to_owned(),
        };
        let takeover = fleet.takeover.as_ref();
        let memory = match fleet.controller_mib {
            Some(mib) => format!("{mib} MiB"),
            None => "-".to_owned(),
        };
        let figures = [
            takeover.map(|takeover| takeover.told_seconds),
            takeover.map(|takeover| takeover.without_controller_seconds),
            fleet.deaths.as_ref().map(|deaths| deaths.led_seconds),
            fleet.slowest_restart().map(RestartFigures::seconds),
        ];
        let figures = figures.map(seconds).join(" | ");
        format!("| {} | {} | {} | {figures} | {memory} |", fleet.brokers, fleet.partitions, fleet.controllers)
    }));
    lines
}

/// The time until every broker is up to date, as a function of what all brokers together must know: partitions times
/// brokers.
fn points(fleets: &[FleetReport], controllers: &str) -> Vec<(f64, f64)> {
    let of = fleets.iter().filter(|fleet| fleet.controllers == controllers);
    let point = |fleet: &FleetReport| {
        let known = fleet.partitions as f64 * f64::from(fleet.brokers);
        Some((known, fleet.takeover.as_ref()?.told_seconds))
    };
    let mut points: Vec<_> = of.filter_map(point).collect();
    points.sort_by(|one, other| one.0.total_cmp(&other.0));
    points
}

/// Draws the chart, with a line for each kind of controllers.
///
/// # Errors
/// The file can't be written, with the reason.
pub(crate) fn draw(fleets: &[FleetReport], into: &Path) -> Result<(), Failure> {
    let mut kinds: Vec<&str> = fleets.iter().map(|fleet| fleet.controllers.as_str()).collect();
    kinds.sort_unstable_by(|one, other| other.cmp(one));
    kinds.dedup();
    let lines: Vec<_> = kinds.into_iter().map(|kind| (kind, points(fleets, kind))).collect();
    let all = || lines.iter().flat_map(|(_, points)| points.iter().copied());
    let span = |of: fn((f64, f64)) -> f64| {
        let (least, most) =
            all().map(of).fold((f64::MAX, f64::MIN), |(least, most), value| (least.min(value), most.max(value)));
        least * 0.7..most * 1.5
    };
    if all().next().is_none() {
        return Err(Failure::failed("there are no measurements to draw"));
    }
    let drawn = || -> Result<(), Box<dyn std::error::Error + Send + Sync>> {
        let area = SVGBackend::new(into, SIZE).into_drawing_area();
        area.fill(&WHITE)?;
        let mut chart = ChartBuilder::on(&area)
            .margin(15)
            .x_label_area_size(45)
            .y_label_area_size(60)
            .build_cartesian_2d(span(|point| point.0).log_scale(), span(|point| point.1).log_scale())?;
        let million = |known: &f64| format!("{:.1} million", known / 1e6);
        let mesh = &mut chart.configure_mesh();
        mesh.x_desc("partitions times brokers")
            .y_desc("seconds until every broker is up to date")
            .x_label_formatter(&million);
        mesh.label_style(TEXT).light_line_style(WHITE).draw()?;
        for (at, (kind, points)) in lines.iter().enumerate() {
            let color = [BLUE, RED][at % 2];
            let line =
                chart.draw_series(LineSeries::new(points.iter().copied(), color.stroke_width(2)).point_size(4))?;
            line.label(*kind).legend(move |(x, y)| PathElement::new([(x, y), (x + 20, y)], color.stroke_width(2)));
        }
        chart
            .configure_series_labels()
            .label_font(TEXT)
            .position(SeriesLabelPosition::UpperLeft)
            .border_style(BLACK)
            .draw()?;
        area.present()?;
        Ok(())
    };
    drawn().map_err(Failure::from_error)
}

#[cfg(test)]
mod tests {
    use testbed::ControllerKind;

    use super::super::report::TakeoverFigures;
    use super::super::report::tests::report;
    use super::*;

    #[test]
    fn every_fleet_has_its_row_and_every_kind_of_controllers_its_line() {
        let folder = tempfile::tempdir().unwrap();
        let picture = folder.path().join("curve.svg");
        let mut fleets = vec![
            report(ControllerKind::Ours, 2.5),
            report(ControllerKind::Ours, 2.5),
            report(ControllerKind::Kafkas, 38.5),
        ];
        assert!(draw(&fleets, &picture).is_err(), "nothing is known yet");
        for (fleet, seconds) in fleets.iter_mut().zip([1.5, 15.0, 60.0]) {
            let takeover = TakeoverFigures {
                proved_seconds: None,
                told_seconds: seconds,
                without_controller_seconds: 1.0,
                copy_seconds: None,
                sync_seconds: None,
            };
            fleet.takeover = Some(takeover);
        }
        fleets[1].brokers = 100;
        let table = table(&fleets);
        assert_eq!(table[3], "| 100 | 10100 | ours | 15.0 s | 1.0 s | - | 4.0 s | - |");
        assert_eq!(table.len(), 2 + fleets.len());
        draw(&fleets, &picture).unwrap();
        let drawn = std::fs::read_to_string(picture).unwrap();
        let lines = |color| drawn.matches(&format!("stroke=\"{color}\"")).count();
        assert_eq!(["#0000FF", "#FF0000"].map(|color| lines(color) > 0), [true; 2], "{drawn}");
        assert!(["ours", "Kafka&apos;s"].iter().all(|kind| drawn.contains(kind)), "{drawn}");
    }
}
