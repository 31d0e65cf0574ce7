//! Draws medians and their ranges as lines in an SVG file.

use std::path::Path;

use palisade_benches::figure::Spread;
use plotters::prelude::{
    BLACK, ChartBuilder, Color, IntoDrawingArea, LineSeries, PathElement, RGBColor, SVGBackend,
    SeriesLabelPosition, WHITE,
};

/// A name, a colour, and a value for each label of the x axis.
pub(crate) struct Line(pub(crate) &'static str, pub(crate) RGBColor, pub(crate) Vec<Spread>);

pub(crate) struct Chart {
    pub(crate) caption: &'static str,
    pub(crate) x_name: &'static str,
    pub(crate) x_labels: &'static [&'static str],
    pub(crate) y_name: &'static str,
    pub(crate) y_decimals: usize,
}

impl Chart {
    pub(crate) fn draw(&self, path: &Path, lines: &[Line]) -> anyhow::Result<()> {
        let top = lines.iter().flat_map(|line| &line.2).map(|it| it.greatest).fold(0.0, f64::max);
        let area = SVGBackend::new(path, (720, 360)).into_drawing_area();
        area.fill(&WHITE)?;
        let mut chart = ChartBuilder::on(&area)
            .caption(self.caption, ("sans-serif", 20))
            .margin(12)
            .margin_right(32)
            .x_label_area_size(44)
            .y_label_area_size(64)
            .build_cartesian_2d(0..self.x_labels.len() - 1, 0.0..top * 1.05)?;
        chart
            .configure_mesh()
            .light_line_style(WHITE)
            .label_style(("sans-serif", 15))
            .x_label_formatter(&|index| self.x_labels[*index].to_owned())
            .y_label_formatter(&|value| format!("{value:.*}", self.y_decimals))
            .x_desc(self.x_name)
            .y_desc(self.y_name)
            .draw()?;
        for Line(name, color, spreads) in lines {
            let style = color.stroke_width(2);
            let points = || spreads.iter().enumerate();
            let range = |(x, it): (usize, &Spread)| {
                PathElement::new([(x, it.least), (x, it.greatest)], color.mix(0.4).stroke_width(5))
            };
            chart.draw_series(points().map(range))?;
            chart
                .draw_series(LineSeries::new(points().map(|(x, it)| (x, it.median)), style))?
                .label(*name)
                .legend(move |(x, y)| PathElement::new([(x, y), (x + 16, y)], style));
        }
        chart
            .configure_series_labels()
            .position(SeriesLabelPosition::UpperLeft)
            .label_font(("sans-serif", 15))
            .background_style(WHITE)
            .border_style(BLACK.mix(0.3))
            .draw()?;
        Ok(area.present()?)
    }
}
