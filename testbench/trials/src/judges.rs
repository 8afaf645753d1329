//! An exit code alone is not enough, because a run that has checked nothing succeeds too.

use serde_json::Value;

/// Reads the JSON object of a verb, and returns what the run has shown, or `None` if that is not enough.
pub type OutputJudge = fn(&Value) -> Option<String>;

fn read_positive(number: &Value) -> Option<u64> {
    number.as_u64().filter(|number| *number > 0)
}

fn read_filled(list: &Value) -> Option<&Vec<Value>> {
    list.as_array().filter(|list| !list.is_empty())
}

/// Znodes were compared, and none diverges.
pub fn check_comparison(object: &Value) -> Option<String> {
    let compared = read_positive(&object["compared_znodes"])?;
    (object["divergent_znodes"] == 0).then(|| format!("{compared} znodes compared, 0 diverge"))
}

/// Histories were simulated. Events that never happened are reported; a run with fixed seeds fails by itself then.
pub fn check_histories(object: &Value) -> Option<String> {
    let histories = read_positive(&object["histories"])?;
    let seed = object["first_fresh_seed"].as_u64()?;
    let never: Vec<&str> = object["never_happened"].as_array()?.iter().filter_map(Value::as_str).collect();
    let never = if never.is_empty() { String::new() } else { format!(", never happened: {}", never.join(", ")) };
    Some(format!("{histories} histories, from seed {seed} on, break no rule{never}"))
}

/// The brokers of a fleet were restarted.
pub fn check_fleet(object: &Value) -> Option<String> {
    let fleet = &object["fleets"][0];
    let restarts = read_filled(&fleet["restarts"])?.len();
    Some(format!("{} brokers, {} partitions, {restarts} restarts", fleet["brokers"], fleet["partitions"]))
}

/// The twin has compared answers.
pub fn check_twin(object: &Value) -> Option<String> {
    let answers = read_positive(&object["counts"]["compared"]["answers"])?;
    Some(format!("{answers} answers compared, from seed {} on", object["first_seed"]))
}

/// The one part of `interop` that has run holds, and has checked each of its promises for something.
pub fn check_part(object: &Value) -> Option<String> {
    let [part] = object["parts"].as_array()?.as_slice() else { return None };
    if part["result"] != "holds" {
        return None;
    }
    let promises = part["checks"].as_object().filter(|promises| !promises.is_empty())?;
    let checks: u64 = promises.values().map(read_positive).sum::<Option<_>>()?;
    Some(format!("promises: {}, checks: {checks}, and all hold", promises.len()))
}

/// The simulator has seen a rule broken.
pub fn find_broken_rule(object: &Value) -> Option<String> {
    Some(format!("found by {} in seed {}", object["invariant"].as_str()?, object["seed"]))
}

/// A check of a scenario has failed. A scenario that could not run has found nothing.
pub fn find_broken_check(object: &Value) -> Option<String> {
    let part = &object["parts"][0];
    (part["result"] == "broken").then(|| format!("found: {}", part["reasons"][0]))
}

/// The twin has seen a difference. A history that could not go on has found nothing.
pub fn find_difference(object: &Value) -> Option<String> {
    let differences = object["failures"].as_array()?.iter().find_map(|failure| read_filled(&failure["differences"]))?;
    Some(format!("found: {}", differences[0]))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_judge_refuses_a_run_that_has_shown_too_little() {
        // An object that passes, and a replacement that spoils it.
        let rows: [(OutputJudge, &str, &str, &str); 13] = [
            (check_comparison, r#"{"divergent_znodes":0,"compared_znodes":9}"#, "9", "0"),
            (check_comparison, r#"{"divergent_znodes":0,"compared_znodes":9}"#, "0", "1"),
            (check_comparison, r#"{"divergent_znodes":0,"compared_znodes":9}"#, "divergent", "other"),
            (check_histories, r#"{"histories":9,"first_fresh_seed":7,"never_happened":[]}"#, "9", "0"),
            (check_fleet, r#"{"fleets":[{"restarts":[{}]}]}"#, "[{}]", "[]"),
            (check_twin, r#"{"counts":{"compared":{"answers":9}}}"#, "9", "0"),
            (check_part, r#"{"parts":[{"result":"holds","checks":{"a":1}}]}"#, "holds", "not run"),
            (check_part, r#"{"parts":[{"result":"holds","checks":{"a":1}}]}"#, "checks", "other"),
            (check_part, r#"{"parts":[{"result":"holds","checks":{"a":1}}]}"#, r#""a":1"#, ""),
            (check_part, r#"{"parts":[{"result":"holds","checks":{"a":1,"b":2}}]}"#, "2", "0"),
            (find_broken_rule, r#"{"invariant":"MSG-1"}"#, "invariant", "error"),
            (find_broken_check, r#"{"parts":[{"result":"broken"}]}"#, "broken", "not run"),
            (find_difference, r#"{"failures":[{"differences":[{}]}]}"#, "[{}]", "[]"),
        ];
        for (judge, good, old, new) in rows {
            let passes = |text: &str| judge(&serde_json::from_str(text).unwrap()).is_some();
            assert_eq!([good, &good.replace(old, new), "null"].map(passes), [true, false, false], "{good}");
        }
    }
}
