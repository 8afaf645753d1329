//! Finds fewer steps with which a history still fails. A replay takes minutes, so their number is limited.

/// Returns the numbers of the steps that remain, sorted. `kept` always remain, and so does the last of `others`. Of the
/// rest it first drops all, then halves, quarters and so on, wherever the failure `recurs` without them.
pub(super) async fn shrink(
    mut kept: Vec<usize>,
    mut others: Vec<usize>,
    replays_max: usize,
    mut recurs: impl AsyncFnMut(&[usize]) -> bool,
) -> Vec<usize> {
    kept.extend(others.pop());
    let with = |others: &[usize]| {
        let mut all = [&kept[..], others].concat();
        all.sort_unstable();
        all
    };
    let mut length = others.len();
    let mut start = 0;
    for _ in 0..replays_max {
        if start >= others.len() {
            length = if length > 1 { length.div_ceil(2) } else { 0 };
            start = 0;
        }
        if length == 0 || others.is_empty() {
            break;
        }
        let mut fewer = others.clone();
        fewer.drain(start..others.len().min(start + length));
        if recurs(&with(&fewer)).await {
            others = fewer;
        } else {
            start += length;
        }
    }
    with(&others)
}

#[cfg(test)]
mod tests {
    use super::*;

    async fn shrunk(needed: &[usize], replays_max: usize) -> (Vec<usize>, usize) {
        let mut replays = 0;
        let recurs = async |steps: &[usize]| {
            replays += 1;
            needed.iter().all(|step| steps.contains(step))
        };
        let steps = shrink(vec![10], (1..=40).filter(|step| *step != 10).collect(), replays_max, recurs).await;
        (steps, replays)
    }

    #[tokio::test]
    async fn only_the_steps_that_matter_remain() {
        assert_eq!(shrunk(&[], 100).await, (vec![10, 40], 1));
        assert_eq!(shrunk(&[3, 27], 100).await.0, [3, 10, 27, 40]);
    }

    #[tokio::test]
    async fn whatever_the_limit_the_failure_recurs_with_what_remains() {
        for replays_max in 0..12 {
            let (steps, replays) = shrunk(&[3, 27], replays_max).await;
            assert!(replays <= replays_max && [3, 10, 27, 40].iter().all(|step| steps.contains(step)), "{steps:?}");
        }
    }
}
